import { useState } from "preact/hooks";
import { keepToken } from "./api/token.ts";

/** Asks for the node's token. `refused`: the one that was given before is wrong. */
export function SignIn({ refused }: { refused: boolean }) {
  const [text, setText] = useState("");
  const submit = (event: Event) => {
    event.preventDefault();
    if (text.trim() !== "") keepToken(text.trim());
  };
  return (
    <form class="sign-in card" onSubmit={submit}>
      <h1>Lightcone</h1>
      <label>
        The node's token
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
          This node rejected the token.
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
