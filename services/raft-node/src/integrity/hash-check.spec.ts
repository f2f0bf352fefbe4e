import { seededPrng, VirtualTime } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { etcdserverpb, parseClusterName } from "@quorate/protocol";
import type { MemberId, Role } from "@quorate/raft";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import { SILENT_LOGGER } from "@quorate/telemetry";
import { decodeMaintenanceRequest, encodeNodeResponse, Subjects } from "@quorate/wire";
import type { NodeView } from "../messages/raft-messages";
import { HashCheck } from "./hash-check";
import type { HashVerdict } from "./hash-verdict";

const [A, B, C] = [1n, 2n, 3n] as MemberId[] as [MemberId, MemberId, MemberId];
const SUBJECTS = new Subjects(parseClusterName("c"));

interface Responses {
  state: number;
  history: number;
  compactRevision: number;
}

/** The check of member A, which leads. The spec sets the response of each member. */
class Bench {
  readonly time = new VirtualTime();
  readonly network = new MemoryNetwork({}, { clock: this.time, scheduler: this.time, prng: seededPrng(1) });
  readonly responses = new Map<MemberId, Responses>();
  readonly verdicts: HashVerdict[] = [];
  readonly check: HashCheck;
  role: Role = "leader";
  revision = 10;
  isDisputed = false;

  constructor(everyMs = 60_000) {
    for (const member of [A, B, C]) {
      this.responses.set(member, { state: 5, history: 6, compactRevision: 2 });
      const transport = this.network.connect(`${member}`);
      transport.subscribe(SUBJECTS.node(member, "maintenance"), ({ payload, reply }) => {
        const { query } = decodeMaintenanceRequest(payload);
        const responses = this.responses.get(member);
        if (responses === undefined) return; // the member does not answer
        const { state, history, compactRevision } = responses;
        if (query.kind !== "hash-kv" && query.kind !== "hash-state")
          throw new Error(`unexpected ${query.kind}`);
        const bytes = etcdserverpb.HashKVResponse.encode({
          hash: query.kind === "hash-state" ? state : history,
          compactRevision,
          hashRevision: query.revision,
        }).finish();
        const result = { ok: true, bytes } as const;
        transport.publish(reply!, encodeNodeResponse({ kind: "results", results: [result] }));
      });
    }
    this.check = new HashCheck(
      { memberId: A, everyMs },
      {
        transport: this.network.connect("check"),
        subjects: SUBJECTS,
        clock: this.time,
        logger: SILENT_LOGGER,
        view: () => this.#view(),
        isDisputed: () => this.isDisputed,
        onVerdict: (verdict) => {
          this.isDisputed = verdict.kind === "undecided";
          this.verdicts.push(verdict);
        },
      },
    );
  }

  run(milliseconds: number): void {
    for (let passed = 0; passed < milliseconds; passed += 500) {
      this.check.tick();
      this.time.advance(500);
    }
  }

  #view(): NodeView {
    const configuration = { incoming: [A, B, C], outgoing: [], learners: [] };
    const position = { revision: this.revision as Revision, compactRevision: 2 as Revision };
    return { raft: { role: this.role, established: true, configuration }, position } as unknown as NodeView;
  }
}

describe("HashCheck", () => {
  afterEach(() => jest.restoreAllMocks());

  it("reports that all hashes are equal", () => {
    const bench = new Bench();
    bench.run(130_000);
    expect([bench.check.completedChecks, bench.verdicts]).toEqual([
      2,
      [{ kind: "equal" }, { kind: "equal" }],
    ]);
  });

  it.each<[string, keyof Responses]>([
    ["what can be read", "state"],
    ["the history", "history"],
  ])("finds the member with a different %s", (_what, part) => {
    const bench = new Bench();
    bench.responses.get(B)![part] = 99;
    bench.run(61_000);
    expect(bench.verdicts).toEqual([{ kind: "minority", members: [B] }]);
  });

  it("does not count an unreachable member, so it can't decide between the other two", () => {
    const bench = new Bench();
    bench.network.disconnect(`${C}`);
    bench.responses.get(B)!.state = 99;
    bench.run(20 * 60_000);
    expect(bench.verdicts).toContainEqual({ kind: "undecided" });
    expect(bench.verdicts).not.toContainEqual(expect.objectContaining({ kind: "minority" }));
  });

  it("checks at once if it finds writes stopped, also with the periodic check turned off", () => {
    const bench = new Bench(Infinity);
    bench.isDisputed = true;
    bench.run(2000);
    expect(bench.verdicts).toEqual([{ kind: "equal" }]);
  });

  it("checks at once when the removal of a member has ended a dispute", () => {
    const bench = new Bench(600_000);
    Object.assign(bench.responses.get(B)!, { state: 98 });
    Object.assign(bench.responses.get(C)!, { state: 99 });
    bench.run(602_000);
    bench.isDisputed = false;
    bench.run(2000);
    expect(bench.verdicts).toEqual([{ kind: "undecided" }, { kind: "undecided" }]);
  });

  it("repeats a check that has decided nothing after a minute", () => {
    const bench = new Bench(600_000);
    Object.assign(bench.responses.get(B)!, { state: 98 });
    Object.assign(bench.responses.get(C)!, { state: 99 });
    bench.run(601_000);
    bench.responses.get(C)!.state = 5;
    bench.run(61_000);
    expect(bench.verdicts).toEqual([{ kind: "undecided" }, { kind: "minority", members: [B] }]);
  });

  it("does not compare histories that begin elsewhere", () => {
    const bench = new Bench();
    Object.assign(bench.responses.get(B)!, { history: 99, compactRevision: 4 });
    bench.run(61_000);
    expect([bench.check.completedChecks, bench.verdicts]).toEqual([1, []]);
  });

  it("logs that the members agree only if it has compared two", () => {
    const info = jest.spyOn(SILENT_LOGGER, "info");
    const bench = new Bench();
    bench.network.disconnect(`${C}`);
    bench.run(61_000);
    bench.network.disconnect(`${B}`);
    bench.run(60_000);
    bench.check.checkAtStartup(() => undefined);
    bench.time.advance(30_000);
    expect(info.mock.calls.map(([message]) => message)).toEqual([
      "all compared members hold the same key-values",
      "the corruption check compared nothing: fewer than two members gave a hash",
      "the corruption check compared nothing: fewer than two members gave a hash",
    ]);
  });

  it("runs only on the leader", () => {
    const bench = new Bench();
    bench.role = "follower";
    bench.responses.get(B)!.state = 99;
    bench.run(130_000);
    expect([bench.check.completedChecks, bench.verdicts]).toEqual([0, []]);
  });

  it("keeps a member that differs from serving, and no other", () => {
    const bench = new Bench();
    const told: (string | undefined)[] = [];
    bench.check.checkAtStartup((why) => told.push(why));
    bench.time.advance(20_000);
    bench.responses.get(A)!.state = 99;
    bench.check.checkAtStartup((why) => told.push(why));
    bench.time.advance(20_000);
    expect(told).toStrictEqual([undefined, expect.stringMatching(/key-values differ at revision 10/)]);
  });

  it("keeps a member from serving until a majority agrees", () => {
    const bench = new Bench();
    const told: (string | undefined)[] = [];
    bench.responses.get(B)!.state = 99;
    const back = bench.responses.get(C)!;
    bench.responses.delete(C);
    bench.check.checkAtStartup((why) => told.push(why));
    bench.time.advance(30_000);
    expect(told).toStrictEqual([]);
    bench.responses.set(C, back);
    bench.time.advance(30_000);
    expect(told).toStrictEqual([undefined]);
  });
});
