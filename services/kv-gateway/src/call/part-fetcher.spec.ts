import { seededPrng, VirtualTime } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import { SlowLink } from "../../../../libs/transport/testing/slow-link";
import {
  ALL_PARTS,
  decodeReadRequest,
  encodeResponsePart,
  Subjects,
  type ResponsePartRequest,
} from "@quorate/wire";
import { definiteFailure } from "./request-failure";
import { memberId } from "../../testing/routing-harness";
import { PartFetcher, type NextPart } from "./part-fetcher";

const PARTS = 10;

/** A member with a response of ten parts. Part 3 is three bytes of 3, and the last part has a single byte. */
function build(partMs = 0) {
  const time = new VirtualTime();
  const link = new SlowLink(partMs, time);
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  const subjects = new Subjects(parseClusterName("c"));
  const member = network.connect("member");
  const asked: ResponsePartRequest[] = [];
  const state = { responses: true, holds: true };
  member.subscribe(subjects.node(memberId(1), "read"), ({ payload, reply }) => {
    const { part } = decodeReadRequest(new Uint8Array(payload));
    asked.push(part!);
    if (reply === undefined || !state.responses) return;
    const { index } = part!;
    const content = new Uint8Array(index === PARTS - 1 ? 1 : 3).fill(index);
    const totalBytes = state.holds ? 3 * PARTS - 2 : 0;
    link.send(() => member.publish(reply, encodeResponsePart({ totalBytes, content })));
  });
  const parts = new PartFetcher(
    { member: memberId(1), id: 9n, lostFailure: definiteFailure("timeout-connection-lost") },
    network.connect("gateway"),
    subjects,
    time,
  );
  const next = (): NextPart | undefined => {
    let part: NextPart | undefined;
    parts.next((response) => void (part = response));
    time.advance(10);
    return part;
  };
  return { time, link, member, parts, next, asked, state };
}

describe("the parts of a large response", () => {
  it("come in order, and the member is informed after the last one", () => {
    const { next, asked } = build();
    const all = Array.from({ length: PARTS }, next);
    expect(all.map((part) => part?.kind === "part" && [...part.content])).toEqual([
      ...Array.from({ length: PARTS - 1 }, (_, at) => [at, at, at]),
      [PARTS - 1],
    ]);
    expect(all.map((part) => part?.kind === "part" && part.isLast)).toEqual([
      ...Array<boolean>(PARTS - 1).fill(false),
      true,
    ]);
    expect(asked.at(-1)).toEqual({ response: 9n, index: 0, neededFrom: ALL_PARTS });
    expect(asked).toHaveLength(PARTS + 1);
  });

  it.each([2000, 4000, 7000])(
    "pass a link that needs %i ms for each, with one repetition at most",
    (partMs) => {
      const { time, link, parts } = build(partMs);
      const kinds: string[] = [];
      const take = (part: NextPart): void => {
        kinds.push(part.kind);
        if (part.kind === "part" && !part.isLast) parts.next(take);
      };
      parts.next(take);
      time.advance((PARTS + 2) * partMs);
      expect(kinds).toEqual(Array(PARTS).fill("part"));
      expect(link.sent).toBeLessThanOrEqual(PARTS + 1);
    },
  );

  it("are requested only a little in advance", () => {
    const { time, next, asked } = build();
    next();
    time.advance(1000);
    expect(asked.map(({ index }) => index)).toEqual([0, 1, 2, 3, 4]);
    next();
    expect(asked.at(-1)).toMatchObject({ index: 5, neededFrom: 2 });
  });

  it("are announced as awaited if the caller can't begin within a second", () => {
    const { time, asked } = build();
    time.advance(100);
    expect(asked).toEqual([]);
    time.advance(900);
    expect(asked).toEqual([{ response: 9n, index: 0, neededFrom: 0 }]);
  });

  it("stay at the member while the caller pauses", () => {
    const { time, next, asked } = build();
    next();
    const before = asked.length;
    time.advance(59_000);
    expect(asked.slice(before)).toMatchObject([{ index: 1, neededFrom: 1 }, { index: 1 }]);
  });

  it.each([6000, 25_000])("are requested again after %i ms without a response", (outageMs) => {
    const { time, parts, state } = build();
    state.responses = false;
    let part: NextPart | undefined;
    parts.next((response) => void (part = response));
    time.advance(outageMs);
    state.responses = true;
    time.advance(10_000);
    expect(part).toMatchObject({ kind: "part", totalBytes: 28 });
  });

  it.each([
    ["does not hold the answer any more", { responses: true, holds: false }, 10],
    ["stays silent", { responses: false, holds: true }, 60_000],
  ])("are lost if the member %s", (_title, change, withinMs) => {
    const { time, parts, state } = build();
    Object.assign(state, change);
    let part: NextPart | undefined;
    parts.next((response) => void (part = response));
    time.advance(withinMs);
    expect(part).toEqual({ kind: "lost", failure: definiteFailure("timeout-connection-lost") });
  });

  it("are lost soon if the member isn't connected", () => {
    const { time, parts, member } = build();
    void member[Symbol.asyncDispose]();
    let part: NextPart | undefined;
    parts.next((response) => void (part = response));
    time.advance(6000); // the first request was in flight
    expect(part).toMatchObject({ kind: "lost" });
  });

  it("are not requested after the caller has left", () => {
    const { time, parts, next, asked } = build();
    next();
    parts.close();
    time.advance(10);
    const before = asked.length;
    time.advance(120_000);
    expect(asked.at(-1)).toMatchObject({ neededFrom: ALL_PARTS });
    expect(asked).toHaveLength(before);
  });
});
