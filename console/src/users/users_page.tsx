import { useState } from "preact/hooks";
import { ask, path, type Verb } from "../api/ask.ts";
import { useAsked, useDoing } from "../api/asked.ts";
import type { Role, User, Users } from "../api/bodies.ts";
import { type Column, Grid } from "../parts/grid.tsx";
import { Done, Refusal } from "../parts/notices.tsx";
import { Sure } from "../parts/sure.tsx";

/** The cluster's users and roles. */
export function UsersPage() {
  const { answer, problem, again } = useAsked<Users>("/v1/users");
  const act = useDoing((verb: Verb, name: string, rules?: string[]) =>
    ask(verb, path`/v1/users/${name}`, rules && { rules }).then(again),
  );
  const actions: Column<User> = {
    title: "",
    number: true,
    // Disabling the default user would lock out every client that has no user name.
    show: ({ name, enabled }) =>
      name !== "default" && (
        <span class="actions">
          <button type="button" onClick={() => act.start("PUT", name, [enabled ? "off" : "on"])} disabled={act.running}>
            {enabled ? "Disable" : "Enable"}
          </button>
          <Sure title="Delete" question="Yes, delete" act={() => act.start("DELETE", name)} disabled={act.running} />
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

/** A new user gets a generated password, which is shown once. */
function SetUser({ users, changed }: { users: User[]; changed: () => void }) {
  const [name, setName] = useState("");
  const [rules, setRules] = useState("");
  const isNew = users.every((user) => user.name !== name);
  const save = useDoing(async () => {
    const words = rules.split(/\s+/).filter((word) => word !== "");
    const body = { rules: isNew ? ["on", ...words] : words, generate_password: isNew };
    const saved = await ask<{ name: string; password?: string | null }>("PUT", path`/v1/users/${name}`, body);
    changed();
    return saved;
  });
  const submit = (event: Event) => {
    event.preventDefault();
    void save.start();
  };
  return (
    <form class="card command" onSubmit={submit}>
      <h2>Add or change a user</h2>
      <div class="line">
        <input
          required
          aria-label="Name of the user"
          placeholder="Name"
          value={name}
          onInput={(event) => setName(event.currentTarget.value.trim())}
        />
        <input
          aria-label="Rules"
          placeholder="Rules, such as +@read ~customers:* within:eu"
          value={rules}
          onInput={(event) => setRules(event.currentTarget.value)}
        />
        <button type="submit" class="main" disabled={save.running}>
          {isNew ? "Add" : "Add the rules"}
        </button>
      </div>
      <Refusal problem={save.problem} />
      {save.result !== null && (
        <Done>
          Saved {save.result.name}.{" "}
          {save.result.password && (
            <>
              The password is shown only now: <code class="stored">{save.result.password}</code>
            </>
          )}
        </Done>
      )}
    </form>
  );
}

const USERS: Column<User>[] = [
  { title: "User", show: ({ name }) => <b>{name}</b> },
  { title: "State", show: ({ enabled }) => (enabled ? "enabled" : "disabled") },
  { title: "Passwords", number: true, show: ({ passwords }) => passwords },
  { title: "Roles", show: ({ roles }) => roles.join(", ") || "–" },
  { title: "Rules", show: ({ rules }) => <code class="stored">{rules}</code> },
];

const ROLES: Column<Role>[] = [
  { title: "Role", show: ({ name }) => <b>{name}</b> },
  { title: "Rules", show: ({ rules }) => <code class="stored">{rules}</code> },
];
