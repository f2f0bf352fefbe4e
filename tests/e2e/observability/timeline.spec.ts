import { downSince, type ClusterEvent, type Timeline } from "@quorate/inspection";
import { run, type ProcessResult } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";

jest.setTimeout(120_000);

const base64 = (text: string): string => Buffer.from(text).toString("base64");
const NAMES = ["m1", "m2", "m3"];

describe("the timeline", () => {
  let cluster: MemberCluster;
  let login: Record<string, string> = {};
  const post = (name: string, path: string, body: object): ReturnType<HttpCaller["post"]> =>
    new HttpCaller(cluster.planOf(name).address).post(`/v3/${path}`, body, login);
  const quorate = (name: string, ...words: readonly string[]): Promise<ProcessResult> =>
    run(
      nodeExecutable,
      [serviceMain("quorate"), ...words, "--endpoints", cluster.planOf(name).address, "--timeout", "30"],
      { timeoutMs: 60_000 },
    );
  const eventsAt = async (name: string, since = 0): Promise<readonly ClusterEvent[]> =>
    (
      JSON.parse(
        ((await post(name, "inspection/events", { since })).json as { json: string }).json,
      ) as Timeline
    ).events;
  const until = (name: string, kinds: readonly string[], since = 0): Promise<readonly ClusterEvent[]> =>
    eventually(kinds.join(", "), { withinMs: 30_000, everyMs: 100 }, async () => {
      const events = await eventsAt(name, since);
      return kinds.every((kind) => events.some((event) => event.kind === kind)) && events;
    });

  beforeAll(async () => {
    cluster = await MemberCluster.plan({ members: 3, flags: ["--bcrypt-cost", "4"] });
    cluster.startInitialMembers();
    await cluster.leader();
  });
  afterAll(() => cluster[Symbol.asyncDispose]());

  it("tells what happened and when, without a majority, and after a restart of all members", async () => {
    const before = Date.now();
    await post("m1", "kv/put", { key: base64("jobs/a") });
    const after = Date.now();
    // The leader clears it, because the store has room.
    await post("m1", "maintenance/alarm", { action: "ACTIVATE", alarm: "NOSPACE", memberID: 1 });
    await until("m1", ["alarm-cleared"]);
    expect((await quorate("m1", "quota", "set", "jobs/", "--keys", "1")).exitCode).toBe(0);
    expect((await post("m2", "kv/put", { key: base64("jobs/b") })).status).toBe(429);
    await post("m1", "kv/compaction", { revision: 1 });
    const kinds = [
      "member-added",
      "leader-elected",
      "alarm-raised",
      "alarm-cleared",
      "quota-refusals",
      "compaction",
    ];
    const first = await until("m3", kinds);
    expect(first.map(({ text }) => text)).toContain(
      'a request was refused: prefix "jobs/" has a limit of 1 keys',
    );

    const leader = await cluster.leader();
    const [survivor = "", other = ""] = NAMES.filter((name) => name !== leader);
    const killedAt = Date.now();
    await Promise.all([leader, other].map((name) => cluster.kill(name)));
    const outage = await until(survivor, ["leader-lost", "member-down"], killedAt);
    expect(downSince(outage, outage.find(({ kind }) => kind === "member-down")!.memberId!)).toBeGreaterThan(
      killedAt,
    );
    const { stdout } = await quorate(survivor, "events", "--since", new Date(killedAt).toISOString());
    expect(stdout).toMatch(new RegExp(`^\\S+Z  leader-lost +${survivor} has lost the leader ${leader}`, "m"));
    expect(stdout).not.toContain("NOSPACE");

    await cluster.stop(survivor);
    const startedAt = Date.now();
    cluster.startInitialMembers();
    await cluster.leader();
    await until(other, ["member-started", "leader-elected", "member-back"], startedAt);
    expect(await eventsAt(other)).toEqual(expect.arrayContaining([...first, ...outage]));

    const history = JSON.parse((await quorate(other, "history", "jobs/a", "-w", "json")).stdout) as {
      header: { revision: number };
      versions: [{ time: { earliest: string; latest: string } }];
    };
    const { earliest, latest } = history.versions[0].time;
    expect(Date.parse(earliest)).toBeLessThanOrEqual(after);
    expect(Date.parse(latest)).toBeGreaterThanOrEqual(before);
    expect(Date.parse(latest)).toBeLessThan(killedAt);
    expect(history.header.revision).toBe(2);
  });

  it("shows refusals only to root, and nothing without a login", async () => {
    for (const [path, body] of [
      ["user/add", { name: "root", password: "secret" }],
      ["user/add", { name: "guest", password: "secret" }],
      ["user/grant", { user: "root", role: "root" }],
      ["enable", {}],
    ] as const)
      expect((await post("m1", `auth/${path}`, body)).status).toBe(200);
    for (const path of ["events", "revisiontimes"])
      expect((await post("m1", `inspection/${path}`, {})).status).toBe(400);
    for (const name of ["guest", "root"]) {
      const { json } = await post("m1", "auth/authenticate", { name, password: "secret" });
      login = { Authorization: (json as { token: string }).token };
      const kinds = (await eventsAt("m1")).map(({ kind }) => kind);
      expect([kinds.includes("alarm-raised"), kinds.includes("quota-refusals")]).toEqual([
        true,
        name === "root",
      ]);
    }
  });
});
