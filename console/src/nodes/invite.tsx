import { useState } from "preact/hooks";
import { ask } from "../api/ask.ts";
import { useDoing } from "../api/asked.ts";
import type { Invitation } from "../api/bodies.ts";
import { moment } from "../format.ts";
import { Refusal } from "../parts/notices.tsx";

/** Creates an invitation, and shows the command that uses it on the new machine. */
export function Invite() {
  const [region, setRegion] = useState("");
  const invite = useDoing(() => ask<Invitation>("POST", "/v1/invitations", { region }));
  const submit = (event: Event) => {
    event.preventDefault();
    void invite.start();
  };
  const invited = invite.result;
  return (
    <form class="card command" onSubmit={submit}>
      <h2>Add a node</h2>
      <div class="line">
        <input
          required
          aria-label="Region of the new node"
          placeholder="A new or existing region, such as eu-west-1"
          value={region}
          onInput={(event) => setRegion(event.currentTarget.value.trim())}
        />
        <button type="submit" class="main" disabled={invite.running}>
          Invite
        </button>
      </div>
      <Refusal problem={invite.problem} />
      {invited !== null && (
        <div role="status">
          <pre>
            runuser -u lightcone -- lightcone join --to {location.origin} --token {invited.token} --link-address
            HOST:7379 --resp 0.0.0.0:6379 --http 0.0.0.0:8379 --data /var/lib/lightcone/node
          </pre>
          <p class="receipt">
            Run this on the new machine with its host name for HOST, then start the service. The token admits one node
            in {invited.region} until {moment(invited.expires_ms)}. To revoke it, run{" "}
            <code>lightcone region uninvite {invited.id}</code>.
          </p>
          {invited.overlap_lost.map(({ table, read }) => (
            <p key={table} class="notice warn">
              With another region, reads of {table} may miss an acknowledged write. After the join, set its read level
              to <code>{read}</code>.
            </p>
          ))}
        </div>
      )}
    </form>
  );
}
