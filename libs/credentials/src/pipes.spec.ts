import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { credentialExpiries, watchCredentials } from "./credential-expiries";
import { SecretFiles } from "./secret-files";

it("a secret in a pipe is left to its first reader", async () => {
  using stack = new DisposableStack();
  const directory = stack.adopt(mkdtempSync(join(tmpdir(), "pipes-")), (path) =>
    rmSync(path, { recursive: true }),
  );
  const pipe = join(directory, "secret");
  execFileSync("mkfifo", [pipe]);
  const [take, warn] = [jest.fn(), jest.fn()];
  // Nobody writes to the pipe, so a read would never end.
  stack.use(await watchCredentials({ brokerCredentials: pipe }));
  await stack.use(new SecretFiles([pipe], take, { warn })).check();
  expect([credentialExpiries(), take.mock.calls, warn.mock.calls]).toEqual([[], [], []]);
});
