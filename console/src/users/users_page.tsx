import { ask, path, type Verb } from "../api/ask.ts";
import { useAsked, useDoing } from "../api/asked.ts";
import type { Role, User, Users } from "../api/bodies.ts";
import { credential } from "../api/credential.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Refusal } from "../parts/notices.tsx";
import { Sure } from "../parts/sure.tsx";
import { readable } from "./rules.ts";
import { SetUser } from "./set_user.tsx";

/** The cluster's users and roles. */
export function UsersPage() {
  const { answer, problem, again } = useAsked<Users>("/v1/users");
  const act = useDoing((verb: Verb, name: string, rules?: string[]) =>
    ask(verb, path`/v1/users/${name}`, rules && { rules }).then(again),
  );
  const own = credential()?.user;
  const actions: Column<User> = {
    title: "",
    number: true,
    // Disabling the default user would lock out every client that has no user name.
    show: ({ name, enabled }) =>
      name !== "default" && (
        <span class="actions">
          {name === own ? (
            <Sure
              title="Disable"
              question="Yes, lock myself out"
              act={() => act.start("PUT", name, ["off"])}
              disabled={act.running}
            />
          ) : (
            <button
              type="button"
              onClick={() => act.start("PUT", name, [enabled ? "off" : "on"])}
              disabled={act.running}
            >
              {enabled ? "Disable" : "Enable"}
            </button>
          )}
          <Sure
            title="Delete"
            question={name === own ? "Yes, delete myself" : "Yes, delete"}
            act={() => act.start("DELETE", name)}
            disabled={act.running}
          />
        </span>
      ),
  };
  return (
    <>
      <div class="headline">
        <div>
          <h1>Users</h1>
          <p>Every node has a copy of the users and roles, so signing in needs no other region.</p>
        </div>
      </div>
      <Refusal problem={act.problem ?? problem} />
      {answer !== null && (
        <section class="card">
          <Grid label="Users" columns={[...USERS, actions]} rows={answer.users} id={({ name }) => name} />
        </section>
      )}
      {answer !== null && answer.roles.length > 0 && (
        <section class="card">
          <h2>Roles</h2>
          <Grid label="Roles" columns={ROLES} rows={answer.roles} id={({ name }) => name} />
        </section>
      )}
      {answer !== null && <SetUser users={answer.users} changed={again} />}
    </>
  );
}

function Rules({ rules }: { rules: string }) {
  const { others, grants } = readable(rules);
  return (
    <span>
      {others !== "" && <code class="stored">{others}</code>}
      {grants.map((grant) => (
        <div key={grant}>{grant}</div>
      ))}
    </span>
  );
}

const USERS: Column<User>[] = [
  { title: "User", show: ({ name }) => <b>{name}</b> },
  { title: "State", show: ({ enabled }) => (enabled ? "enabled" : "disabled") },
  { title: "Passwords", number: true, show: ({ passwords }) => passwords },
  { title: "Roles", show: ({ roles }) => roles.join(", ") || "–" },
  { title: "Rules", show: ({ rules }) => <Rules rules={rules} /> },
];

const ROLES: Column<Role>[] = [
  { title: "Role", show: ({ name }) => <b>{name}</b> },
  { title: "Rules", show: ({ rules }) => <Rules rules={rules} /> },
];
