import { run, type ProcessResult } from "../../harness/child-process";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { QuorateCluster } from "../../harness/quorate-cluster";

const WARNING = /ignoring [^"]*QUORATE_TOKEN_TTL_MS[^"]*no such option/;
const NO_BROKER = ["--nats-url=nats://127.0.0.1:1", "--broker-wait-ms=0", "--cluster=c"];

function quorate(...words: readonly string[]): Promise<ProcessResult> {
  const environment = { QUORATE_TOKEN_TTL_MS: "1000", QUORATE_LOG_LEVEL: "warn", QUORATE_USER: "ann" };
  return run(nodeExecutable, [serviceMain("quorate"), ...words], { environment, timeoutMs: 50_000 });
}

// Goal: a misspelt variable is never ignored in silence. Method: each program starts with one, and ends for
// lack of a broker.
describe("a variable that sets no option gets a warning", () => {
  it.each<[string, (directory: string) => string[]]>([
    ["member", (directory) => [`--data-dir=${directory}/m`, ...["client", "peer"].map(anyPort)]],
    ["raft-node", (directory) => ["--name=n1", `--data-dir=${directory}/n`, "--ballast-bytes=0"]],
    ["kv-gateway", () => [anyPort("client")]],
    ["watch-fanout", () => []],
    ["backup-agent", (directory) => [`--target=${directory}`]],
    ["backup agent", (directory) => [`--target=${directory}`]],
    ["check watch-fanout", () => []],
  ])("from quorate %s", async (program, flags) => {
    await using directory = await temporaryDirectory("variables");
    const words = program.replace("check", "check -o json").split(" ");
    const { stdout, stderr } = await quorate(...words, ...flags(directory.path), ...NO_BROKER);
    expect(stdout + stderr).toMatch(WARNING);
    expect(stdout + stderr).not.toMatch(/QUORATE_LOG_LEVEL|QUORATE_USER/);
  });

  it("from quorate dev", async () => {
    await using directory = await temporaryDirectory("variables");
    const { stderr } = await quorate(
      "dev",
      "--data-dir",
      directory.path,
      ...["--nats-url", "nats://127.0.0.1:1"],
      "--client-urls",
      `http://127.0.0.1:${(await freePorts(1))[0]}`,
    );
    expect(stderr).toMatch(WARNING);
    expect(stderr).not.toContain("QUORATE_LOG_LEVEL");
  });
});

it("quorate dev gives no process a shared address for metrics", async () => {
  const environment = { QUORATE_LISTEN_METRICS_URLS: `http://127.0.0.1:${(await freePorts(1))[0]}` };
  await using cluster = await QuorateCluster.start({ members: 1, environment });
  expect(cluster.processes.filter(({ pid }) => pid === undefined)).toEqual([]);
}, 60_000);

function anyPort(kind: string): string {
  return `--listen-${kind}-urls=http://127.0.0.1:0`;
}
