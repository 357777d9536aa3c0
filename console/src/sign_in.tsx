import { useState } from "preact/hooks";
import { keepCredential } from "./api/credential.ts";

/** Asks for the node's token, or a user and its password. `refusal` says why the last attempt failed. */
export function SignIn({ refusal }: { refusal: string | null }) {
  const [text, setText] = useState("");
  const [user, setUser] = useState("");
  const submit = (event: Event) => {
    event.preventDefault();
    if (user.trim() !== "") keepCredential({ user: user.trim(), secret: text });
    else if (text.trim() !== "") keepCredential({ user: null, secret: text.trim() });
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
      {refusal !== null && (
        <p class="notice bad" role="alert">
          {refusal}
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
