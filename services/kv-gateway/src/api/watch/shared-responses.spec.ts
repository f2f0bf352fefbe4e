import { etcdserverpb } from "@quorate/protocol";
import { encodeSharedResponse } from "./shared-responses";

it("encodes the response for one list of events once, unless its header differs", () => {
  const origin = { clusterId: 1n, memberId: 2n, term: 3, authVersion: 0 };
  const events = [new Uint8Array(0)];
  expect(encodeSharedResponse(origin, 7, events)).toBe(encodeSharedResponse({ ...origin }, 7, events));
  const headerOf = (...given: Parameters<typeof encodeSharedResponse>): string => {
    const { header } = etcdserverpb.WatchResponse.decode(encodeSharedResponse(...given));
    return `${header?.memberId} ${header?.revision} ${header?.raftTerm}`;
  };
  expect([
    headerOf(origin, 8, events),
    headerOf({ ...origin, term: 4 }, 8, events),
    headerOf({ ...origin, term: 4, memberId: 5n }, 8, events),
  ]).toEqual(["2 8 3", "2 8 4", "5 8 4"]);
});
