import { join } from "node:path";

import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { ManagedProcess } from "../../harness/managed-process";
import { LinkedBrokers } from "../../harness/linked-brokers";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

const SOON = { withinMs: 60_000, everyMs: 200 };
const KEY = btoa("k");

jest.setTimeout(240_000);

// Goal: a fan-out that is cut off from the leader says so, and a gateway that still reaches both uses another
// one. Method: three brokers. The first has one member and the fan-out `near`, the second the majority and
// the fan-out `far`, the third the gateway. The route between the first two is cut.
describe("a fan-out that is cut off from the leader", () => {
  const owned = new AsyncDisposableStack();
  const processes = new Map<string, { readonly kept: ManagedProcess; readonly pages: HttpCaller }>();
  let brokers: LinkedBrokers;
  let directory: string;
  let gateway: string;

  async function start(
    service: string,
    name: string,
    broker: number,
    ...flags: readonly string[]
  ): Promise<void> {
    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    const command = [
      ...[nodeExecutable, serviceMain(service), `--name=${name}`, "--cluster=cut"],
      ...[`--nats-url=${brokers.brokers[broker]!.url}`, `--listen-metrics-urls=http://${address}`, ...flags],
    ];
    const kept = new ManagedProcess({ command, logPath: join(directory, `${name}.log`) });
    owned.defer(() => kept.kill());
    kept.start();
    processes.set(name, { kept, pages: new HttpCaller(address) });
  }

  async function untilShows(name: string, wanted: RegExp): Promise<void> {
    await eventually(`${name} to show ${wanted}`, SOON, async () => {
      expect((await processes.get(name)!.pages.get("/readyz")).text).toMatch(wanted);
      return true;
    });
  }

  /**
   * Opens a watch at the gateway.
   *
   * @returns A function that gives its next response.
   */
  async function watch(): Promise<() => Promise<string>> {
    const body = JSON.stringify({ create_request: { key: KEY } });
    const response = await fetch(`http://${gateway}/v3/watch`, { method: "POST", body });
    const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
    owned.defer(() => reader.cancel().catch(() => undefined));
    const next = async (): Promise<string> => (await reader.read()).value ?? "";
    expect(await next()).toContain('"created":true');
    return next;
  }

  beforeAll(async () => {
    directory = owned.use(await temporaryDirectory("cut-off-fanout")).path;
    brokers = owned.use(await LinkedBrokers.start(3, directory, directory));
    gateway = `127.0.0.1:${(await freePorts(1))[0]}`;
    for (const [name, broker] of [
      ["n1", 0],
      ["n2", 1],
      ["n3", 1],
    ] as const)
      await start(
        "raft-node",
        name,
        broker,
        ...[
          `--member-id=${name.replace("n", "a")}`,
          "--cluster-id=c1",
          `--data-dir=${join(directory, name)}`,
        ],
        ...["--initial-cluster=n1=a1,n2=a2,n3=a3", "--initial-cluster-state=new"],
        ...["--ballast-bytes=0", "--direct-connections=off"],
      );
    await start("watch-fanout", "near", 0);
    await start("kv-gateway", "gateway", 2, `--listen-client-urls=http://${gateway}`);
    await untilShows("gateway", /^ok/);
  });
  afterAll(() => owned.disposeAsync());

  it("is not ready, and its watches go on at another one without an error", async () => {
    const opened = [await watch()];
    await start("watch-fanout", "far", 1);
    await untilShows("far", /^ok/);
    const { link } = brokers.routes.find(({ brokers: ends }) => !ends.includes("broker3"))!;

    link.cut();
    await untilShows("near", /^\[-\]leader failed: it reaches no member that knows a leader$/m);
    await untilShows("gateway", /^ok/);
    for (let count = 0; count < 4; count += 1) opened.push(await watch());
    await eventually("a put", SOON, async () => {
      const { status } = await new HttpCaller(gateway).post("/v3/kv/put", { key: KEY, value: btoa("cut") });
      return status === 200;
    });
    for (const next of opened) expect(await next()).toContain(`"value":"${btoa("cut")}"`);

    await processes.get("far")!.kept.kill();
    await untilShows("gateway", /^\[-\]watch failed/m);
    link.heal();
    for (const name of ["near", "gateway"]) await untilShows(name, /^ok/);
  });
});
