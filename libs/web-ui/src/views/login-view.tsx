import type { VNode } from "preact";
import { session } from "../gateway/requests";
import { submitHandler } from "../parts/controls";
import { Card } from "../parts/layout";
import { WriteButton } from "../parts/loaded";
import { useWrite } from "../writing";

export function LoginView(): VNode {
  const write = useWrite();
  const logIn = submitHandler((field) => write.submit(() => session.logIn(field("name"), field("password"))));
  return (
    <main class="login">
      <h1>Quorate</h1>
      <Card title="Log in to this cluster">
        {session.user !== undefined && (
          <p>Your login has ended. Log in as {session.user} again to go on where you were.</p>
        )}
        <form onSubmit={logIn}>
          <label class="field">
            User{" "}
            <input
              name="name"
              defaultValue={session.user ?? ""}
              autocomplete="username"
              autocapitalize="none"
              required
            />
          </label>
          <label class="field">
            Password <input name="password" type="password" autocomplete="current-password" />
          </label>
          <WriteButton write={write}>Log in</WriteButton>
        </form>
        {write.error && (
          <p role="alert" class="failure">
            Can't log in: {write.error.message}.
          </p>
        )}
      </Card>
    </main>
  );
}
