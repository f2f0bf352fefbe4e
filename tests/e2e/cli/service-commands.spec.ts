import { join } from "node:path";

import { run, succeed } from "../../harness/child-process";
import { nodeExecutable, repositoryRoot, serviceMain } from "../../harness/repository";

const QUORATE = join(repositoryRoot, "services/quorate/bin/quorate");
const timeoutMs = 60_000;

/** Options for a process that first runs this code. */
const withPreload = (code: string) => ({
  timeoutMs,
  environment: { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(code)}` },
});

describe.each(["raft-node", "kv-gateway", "watch-fanout", "backup-agent"])("quorate %s", (service) => {
  it.each([
    ["--help", 0],
    ["--unknown", 2],
  ])(
    "answers %s like the stand-alone program, with the same flags of Node",
    async (flag, exitCode) => {
      const options = withPreload("console.log(process.execArgv)");
      const { stdout, stderr } = await run(nodeExecutable, [serviceMain(service), flag], options);
      expect(await run(QUORATE, [service, flag], options)).toMatchObject({ exitCode, stdout, stderr });
    },
    timeoutMs,
  );

  it(
    "has completion for its flags",
    async () => {
      expect(await succeed(QUORATE, ["complete", "--", service, "--nats-u"])).toMatch(/^--nats-url\t/);
    },
    timeoutMs,
  );
});
