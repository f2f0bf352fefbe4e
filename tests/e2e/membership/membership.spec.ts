import { spawn, type ChildProcess } from "node:child_process";
import { join } from "node:path";
import { parseClusterName } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import type { MembershipChange } from "@quorate/state-machine";
import {
  decodeMembershipResult,
  decodeNodeStatus,
  decodeNodeResponse,
  encodeMembershipChangeRequest,
  Subjects,
  type MembershipChangeRequest,
  type NodeResponse,
  type NodeMember,
  type NodeStatus,
} from "@quorate/wire";
import { CapturedOutput, killAndWait } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { leaderOf } from "../../harness/member-states";
import type { NatsCaller } from "../../harness/nats-caller";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";

const JOINER = 0xd4n as MemberId;
const REMOVED = 77;

// Goal: members join and leave and the leadership moves while the processes run. Method: the tests send the
// gateway's requests to the raft-nodes directly. They share one cluster and build on each other.
describe("the membership of a running cluster", () => {
  let cluster: QuorateCluster;
  let caller: NatsCaller;
  let directory: TemporaryDirectory;
  let joiner: ChildProcess | undefined;
  let output: CapturedOutput;
  let nextChange = 1n;

  beforeAll(async () => {
    directory = await temporaryDirectory("membership");
    cluster = await QuorateCluster.start({ members: 3 });
    caller = await cluster.connectAsAdmin();
  }, 60_000);

  afterAll(async () => {
    if (joiner !== undefined) await killAndWait(joiner);
    await caller?.[Symbol.asyncDispose]();
    await cluster?.[Symbol.asyncDispose]();
    await directory?.[Symbol.asyncDispose]();
  }, 60_000);

  it("is known to all members from the start", async () => {
    const members = await listed(await leaderOf(cluster, 10_000));
    expect(members.map(({ name }) => name).sort()).toEqual(["n1", "n2", "n3"]);
  }, 30_000);

  it("adds a learner, which catches up from the log, and promotes it", async () => {
    const add: MembershipChange = {
      kind: "add",
      member: { id: JOINER, name: "", peerUrls: ["nats://n4"], clientUrls: [] },
      role: "learner",
      learnersMax: 1,
    };
    expect(await changed(add)).toContainEqual(expect.objectContaining({ id: JOINER, role: "learner" }));
    startJoiner();
    await cluster.untilWritable(10_000);
    // Refused until it has caught up and answers.
    const members = await eventually(
      "the learner to be promoted",
      { withinMs: 20_000, everyMs: 200 },
      async () => {
        const response = await order({ kind: "change", request: request({ kind: "promote", id: JOINER }) });
        return membersIn(response);
      },
    );
    expect(members).toContainEqual(expect.objectContaining({ id: JOINER, role: "voter" }));
    await eventually("the new member to agree", { withinMs: 10_000, everyMs: 100 }, async () => {
      const [own, theirs] = [await statusOf(JOINER), await statusOf(idOf("n1"))];
      return own.appliedIndex === theirs.appliedIndex && own.effectHash === theirs.effectHash;
    });
  }, 60_000);

  it("moves the leadership to the given voter, and to no other member", async () => {
    const refused = await order({ kind: "move-leader", to: 0xdeadn as MemberId });
    expect(refused).toMatchObject({ results: [{ ok: false, failure: { code: "bad-transferee" } }] });
    expect(await order({ kind: "move-leader", to: JOINER })).toMatchObject({ results: [{ ok: true }] });
    // The former leader knows the new one when it answers. The others learn it from the new leader.
    await eventually("everybody to know the new leader", { withinMs: 10_000, everyMs: 20 }, async () => {
      const told = await Promise.all(["n1", "n2", "n3"].map((name) => statusOf(idOf(name))));
      return told.every(({ leader }) => leader === JOINER);
    });
    await cluster.untilWritable(10_000);
  }, 30_000);

  it("hands over the leadership before a stopped leader ends", async () => {
    const before = (await statusOf(idOf("n1"))).term;
    joiner!.kill("SIGTERM");
    const code = await new Promise((resolve) => joiner!.once("exit", resolve));
    expect(code).toBe(0);
    // The next leader was elected when the process ended, without an election timeout.
    const { term, leader } = await statusOf(idOf("n1"));
    expect(term).toBe(before + 1);
    expect(leader).not.toBe(JOINER);
    startJoiner();
    await eventually("the member to be back", { withinMs: 10_000, everyMs: 100 }, async () => {
      const { leader: known } = await statusOf(JOINER);
      return known !== undefined;
    });
  }, 40_000);

  it("ends a removed member, which then refuses to start", async () => {
    const ended = new Promise((resolve) => joiner!.once("exit", resolve));
    await eventually("the cluster to let it go", { withinMs: 10_000, everyMs: 200 }, async () =>
      membersIn(await order({ kind: "change", request: request({ kind: "remove", id: JOINER }) })),
    );
    expect(await ended).toBe(REMOVED);
    expect(output.stdout + output.stderr).toMatch(/removed this member/);
    startJoiner();
    expect(await new Promise((resolve) => joiner!.once("exit", resolve))).toBe(REMOVED);
    await cluster.untilWritable(10_000);
  }, 60_000);

  it("refuses to add a removed member under the same id", async () => {
    const member = { id: JOINER, name: "", peerUrls: ["nats://n5"], clientUrls: [] };
    const response = await order({
      kind: "change",
      request: request({ kind: "add", member, role: "learner", learnersMax: 1 }),
    });
    expect(response).toMatchObject({ results: [{ ok: false, failure: { code: "member-not-found" } }] });
  }, 30_000);

  it("lets a leader remove itself", async () => {
    const leader = await leaderOf(cluster, 10_000);
    await changed({ kind: "remove", id: idOf(leader) });
    const other = cluster.members.find((name) => name !== leader)!;
    await eventually("another leader", { withinMs: 10_000, everyMs: 100 }, async () => {
      const { leader: known, members } = await statusOf(idOf(other));
      return known !== undefined && known !== idOf(leader) && members.length === 2;
    });
    await cluster.untilWritable(10_000);
  }, 40_000);

  /** Starts a raft-node as on another host, with the command of n1. */
  function startJoiner(): void {
    const options: Record<string, string | undefined> = {
      name: "n4",
      "member-id": JOINER.toString(16),
      "data-dir": join(directory.path, "n4"),
      "initial-cluster-state": "join",
      "initial-cluster": undefined,
      "advertise-client-urls": undefined,
    };
    const [program = "", ...args] = cluster.process("n1").command;
    const kept: string[] = [];
    for (let at = 0; at < args.length; at += 1) {
      const name = args[at]!.replace(/^--/, "");
      if (args[at]!.startsWith("--") && name in options) at += 1;
      else kept.push(args[at]!);
    }
    const given = Object.entries(options).flatMap(([name, value]) =>
      value === undefined ? [] : [`--${name}`, value],
    );
    joiner = spawn(program, [...kept, ...given], { stdio: ["ignore", "pipe", "pipe"] });
    output = new CapturedOutput(joiner);
  }

  function idOf(name: string): MemberId {
    return BigInt(`0x${cluster.process(name).memberId ?? "0"}`) as MemberId;
  }

  function request(change: MembershipChange): { changeId: bigint; change: MembershipChange } {
    return { changeId: nextChange++, change };
  }

  function subject(member: MemberId, operation: "membership" | "status"): string {
    return new Subjects(parseClusterName(cluster.name)).node(member, operation);
  }

  async function statusOf(member: MemberId): Promise<NodeStatus> {
    const { data } = await caller.request(subject(member, "status"), { data: new Uint8Array(0) }, 2000);
    return decodeNodeStatus(data);
  }

  async function listed(name: string): Promise<readonly NodeMember[]> {
    return (await statusOf(idOf(name))).members;
  }

  /** The response of the present leader. */
  async function order(order: MembershipChangeRequest["operation"]): Promise<NodeResponse> {
    return eventually("the leader to answer", { withinMs: 15_000, everyMs: 100 }, async () => {
      const { leader } = await statusOf(idOf("n1"));
      if (leader === undefined) return undefined;
      const data = encodeMembershipChangeRequest({ operation: order, skipHealthCheck: false });
      const { data: responded } = await caller.request(subject(leader, "membership"), { data }, 10_000);
      const response = decodeNodeResponse(responded);
      return response.kind === "refused" ? undefined : response;
    });
  }

  async function changed(change: MembershipChange): Promise<readonly NodeMember[]> {
    const response = await order({ kind: "change", request: request(change) });
    const members = membersIn(response);
    if (members === undefined) throw new Error(`refused: ${JSON.stringify(response)}`);
    return members;
  }

  function membersIn(response: NodeResponse): readonly NodeMember[] | undefined {
    const [result] = response.kind === "results" ? response.results : [];
    return result?.ok === true ? decodeMembershipResult(result.bytes).members : undefined;
  }
});
