import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { session } from "../gateway/requests";
import { Card, Failure, submitted } from "../parts/layout";

export function LoginView(): VNode {
  const [error, setError] = useState<Error>();
  const logIn = submitted((field) => {
    session.logIn(field("name"), field("password")).then(
      () => location.reload(),
      (failure: unknown) => setError(failure as Error),
    );
  });
  return (
    <main class="login">
      <h1>Quorate</h1>
      <Card title="Log in to this cluster">
        <form onSubmit={logIn}>
          <label class="field">
            User <input name="name" autocomplete="username" autocapitalize="none" required />
          </label>
          <label class="field">
            Password <input name="password" type="password" autocomplete="current-password" />
          </label>
          <button>Log in</button>
        </form>
        <Failure to="log in" error={error} />
      </Card>
    </main>
  );
}
