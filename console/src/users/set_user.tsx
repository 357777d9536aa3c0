import { useState } from "preact/hooks";
import { ask, path } from "../api/ask.ts";
import { useDoing } from "../api/asked.ts";
import type { User } from "../api/bodies.ts";
import { credential } from "../api/credential.ts";
import { Done, Refusal } from "../parts/notices.tsx";
import { obstacle, warning } from "./rules.ts";

/** A new user gets a generated password, which stays on the screen until the visitor leaves the page. */
export function SetUser({ users, changed }: { users: User[]; changed: () => void }) {
  const [name, setName] = useState("");
  const [rules, setRules] = useState("");
  const [created, setCreated] = useState<User[]>([]);
  const [warnedOf, setWarnedOf] = useState<string | null>(null);
  const isNew = users.every((user) => user.name !== name);
  const words = rules.split(/\s+/).filter((word) => word !== "");
  const risk = isNew ? null : warning(name, words, name === credential()?.user);
  const isWarned = risk !== null && warnedOf === `${name} ${rules}`;
  const save = useDoing(async () => {
    const on = isNew && !words.some((word) => word.toLowerCase() === "off") ? ["on"] : [];
    const saved = await ask<User>("PUT", path`/v1/users/${name}`, {
      rules: [...words, ...on],
      generate_password: isNew,
    });
    if (saved.password) setCreated((earlier) => [...earlier, saved]);
    setName("");
    setRules("");
    setWarnedOf(null);
    changed();
    return saved;
  });
  const submit = (event: Event) => {
    event.preventDefault();
    if (risk === null) return void save.start();
    save.clear();
    setWarnedOf(`${name} ${rules}`);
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
        <button type="submit" class="main" disabled={save.running || name === ""}>
          {isNew ? "Add" : "Add the rules"}
        </button>
      </div>
      <p class="quiet">
        To use this console, a user needs <code>right:monitor</code>, or <code>right:admin</code> for changes. A SQL
        table needs a <code>GRANT</code>, or rules such as <code>+@read ~sql@shop:public.orders</code>.
      </p>
      {isWarned && (
        <p class="notice warn" role="alert">
          {risk}{" "}
          <button type="button" class="danger" onClick={save.start} disabled={save.running}>
            Apply anyway
          </button>
        </p>
      )}
      <Refusal problem={save.problem} />
      {save.result !== null && <Saved user={save.result} />}
      {created.map(({ name, password }) => (
        <Done key={password}>
          The password of {name} is shown only now: <code class="stored">{password}</code>
        </Done>
      ))}
    </form>
  );
}

function Saved({ user }: { user: User }) {
  if (obstacle(user) === null) return <Done>Saved {user.name}.</Done>;
  return (
    <p class="notice warn" role="status">
      Saved {user.name}, who cannot sign in: the user {obstacle(user)}.
    </p>
  );
}
