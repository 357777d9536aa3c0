import { useState } from "preact/hooks";
import { keepToken } from "./api/token.ts";

/** Asks for the node's token, or a user and its password. `refused`: the last attempt failed, perhaps with a reason. */
export function SignIn({ refused, why }: { refused: boolean; why?: string }) {
  const [text, setText] = useState("");
  const [user, setUser] = useState("");
  const submit = (event: Event) => {
    event.preventDefault();
    if (text.trim() !== "") keepToken(user.trim() === "" ? text.trim() : `${user.trim()}:${text}`);
  };
  return (
    <form class="sign-in card" onSubmit={submit}>
      <h1>Lightcone</h1>
      <label>
        User (optional)
        <input
          name="user"
          autocomplete="username"
          value={user}
          onInput={(event) => setUser(event.currentTarget.value)}
        />
      </label>
      <label>
        {user.trim() === "" ? "The node's token" : "Password"}
        <input
          type="password"
          name="token"
          autocomplete="current-password"
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
      </label>
      {refused && (
        <p class="notice bad" role="alert">
          {why ?? `This node rejected the ${user.trim() === "" ? "token" : "user or password"}.`}
        </p>
      )}
      <button type="submit" class="main">
        Sign in
      </button>
      <p class="quiet">
        The token is in the file that <code>http.token_file</code> names. The browser keeps it until you close this tab.
      </p>
    </form>
  );
}
