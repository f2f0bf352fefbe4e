import { seededPrng, VirtualTime } from "@quorate/base";
import { NONE } from "@quorate/lifecycle";
import { parseClusterName } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import { EMPTY_MEMBERSHIP, type Membership } from "@quorate/state-machine";
import { decodeNodeResponse, decodeSiteResult, Subjects } from "@quorate/wire";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import type { NodeView } from "../messages/raft-messages";
import type { VoterActivityReport } from "../witness/voter-activity";
import { SiteRequestHandler } from "./site-request-handler";

const IDS = [1n, 2n, 3n, 4n] as MemberId[];
const MEMBERSHIP: Membership = {
  ...EMPTY_MEMBERSHIP,
  clusterVersion: 12,
  members: IDS.map((id, at) => ({
    id,
    name: `m${id}`,
    peerUrls: [],
    clientUrls: [],
    site: "abbc"[at]!,
    ...(at > 0 && { standing: "standby" }),
  })),
  configuration: { incoming: IDS.slice(0, 1), outgoing: [], learners: IDS.slice(1) },
};

/** Runs the members with these numbers, without a leader. A higher number has a longer log. */
function running(numbers: number[], membership = MEMBERSHIP, voterActivity?: VoterActivityReport) {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  const sources: number[] = [];
  const begun: object[] = [];
  const members = new Map(
    numbers.map((index) => {
      const view = {
        raft: { memberId: BigInt(index), last: { term: 1, index } },
        position: { index, revision: index },
        condition: { alarms: [] },
      } as unknown as NodeView;
      let proposals: readonly bigint[] = [];
      const orders = new SiteRequestHandler(
        { clusterId: 1n, ancestors: [] },
        {
          transport: network.connect(`m${index}`),
          subjects: new Subjects(parseClusterName("c")),
          raft: { tell: () => undefined },
          view: () => view,
          clock: time,
          membership,
          wallClock: () => 100_000,
          writtenAt: () => 35_000,
          isWorking: () => true,
          voterActivity: () => voterActivity,
          failover: {
            randomClusterId: () => BigInt(100 + index),
            record: () => ({ proposedFailovers: proposals, splitBrain: NONE }),
            storeProposals: (noted) => Promise.resolve(void (proposals = noted)),
            begin: (order) => Promise.resolve(void [sources.push(index), begun.push(order)]),
          },
        },
      );
      orders.open();
      return [index, orders];
    }),
  );
  const failOver = async (at: number, site = "", dryRun = false, confirmed = {}) => {
    const taken = members.get(at)!.handle({ kind: "site", isFailover: true, site, dryRun, ...confirmed });
    for (let steps = 0; steps < 50; steps += 1) {
      await new Promise((resolve) => setImmediate(resolve));
      time.advance(100);
    }
    const response = decodeNodeResponse(await taken) as unknown as { results: [{ bytes: Uint8Array }] };
    return decodeSiteResult(response.results[0].bytes);
  };
  return { members, sources, begun, failOver };
}

const refusal = (text: string) => ({ refusal: expect.stringContaining(text) });

describe("an order to fail over", () => {
  it("goes once to the fullest member, also if two operators give it", async () => {
    const { sources, failOver } = running([2, 3]);
    const plan = { site: "b", voters: ["m2", "m3"], clusterId: 103n };
    expect(await Promise.all([failOver(2), failOver(3)])).toMatchObject([plan, plan]);
    expect(sources).toEqual([3]);
  });

  it("doesn't make a cluster of each of two sites that hear each other", async () => {
    const { sources, failOver } = running([2, 3, 4]);
    await Promise.all([failOver(2, "b"), failOver(4, "c")]);
    expect(sources.length).toBeLessThan(2);
  });

  it("can be repeated at once if its source is silent, and then replaces that source's cluster too", async () => {
    const { members, sources, begun, failOver } = running([2, 3]);
    await failOver(2);
    members.get(3)!.close();
    expect(await failOver(2, "b", true)).toMatchObject({
      notes: expect.arrayContaining([expect.stringContaining("an earlier failover")]),
    });
    await failOver(2);
    expect(sources).toEqual([3, 2]);
    expect(begun).toMatchObject([
      { lineage: { clusterId: 103n, ancestors: [{ clusterId: 1n }] } },
      { lineage: { clusterId: 102n, ancestors: [{ clusterId: 1n }, { clusterId: 103n }] } },
    ]);
  });

  it("goes on with the newer writes of a member at another site, and gives the votes to the chosen site", async () => {
    const { sources, begun, failOver } = running([2, 4]);
    expect(await failOver(2, "b")).toMatchObject({ voters: ["m2"], source: "m4" });
    expect([sources, begun]).toMatchObject([[4], [{ sites: ["b"] }]]);
  });

  it("is refused without a standby, although the members have sites", async () => {
    const members = MEMBERSHIP.members.map(({ standing: _standing, ...member }) => member);
    const { begun, failOver } = running([2], { ...MEMBERSHIP, members });
    expect([await failOver(2, "b"), begun]).toEqual([refusal("has no standby"), []]);
  });

  it("is refused while the witness shows that a voter that doesn't respond may run", async () => {
    const mayRun = new Map([
      [IDS[1]!, 30_000],
      [IDS[0]!, 11_500],
    ]);
    const { begun, failOver } = running([2, 3], MEMBERSHIP, { mayRun });
    expect([await failOver(2, "b"), begun]).toEqual([
      refusal("have stopped: m1. Nothing was changed. Try again in 12 s."),
      [],
    ]);
  });

  it("tells that the witness can't be read, during the wait and after it", async () => {
    const waiting = running([2, 3], MEMBERSHIP, { mayRun: new Map([[IDS[0]!, 1000]]), failure: "no route" });
    expect(await waiting.failOver(2, "b")).toEqual(refusal("The witness can't be read (no route)"));
    const { failOver } = running([2, 3], MEMBERSHIP, { mayRun: new Map(), failure: "no route" });
    expect(await failOver(2, "b", true)).toMatchObject({
      notes: expect.arrayContaining([expect.stringContaining("the witness can't be read (no route)")]),
    });
  });

  it("tells the age of the source's newest write", async () => {
    expect(await running([2]).failOver(2, "b", true)).toMatchObject({
      notes: expect.arrayContaining([
        expect.stringMatching(/^May be lost: writes after revision 2 .* 65 s old/),
      ]),
    });
  });

  it("takes no other source than the one that the operator has confirmed", async () => {
    const { sources, failOver } = running([2]);
    expect(await failOver(2, "b", false, { source: "m3" })).toEqual(refusal("is m2 now, and not m3"));
    expect(sources).toEqual([]);
  });

  it("changes nothing during an election, in a dry run, or without a clear site", async () => {
    const { sources, failOver } = running([1, 2, 4]);
    expect(await failOver(2, "b")).toEqual(refusal("a majority of the voters runs"));
    expect(await failOver(2)).toEqual(refusal("Name one of them: b, c"));
    expect(await failOver(2, "x")).toEqual(refusal("The sites are: a, b, c"));
    expect(await failOver(2, "b", true)).toMatchObject({
      notes: expect.arrayContaining([expect.stringContaining("revisions 3 to 4, which m4 has")]),
    });
    expect(sources).toEqual([]);
  });
});
