import { quorate } from "@quorate/protocol";
import { decodeLeaderNotice, encodeLeaderNotice, type LeaderNotice } from "./leader-notice";

it("a fenced side reports its state under the name that released builds read", () => {
  const sideReport = { state: "fenced", from: 8n, about: 9n, orderedAt: 5000 } as const;
  const bytes = encodeLeaderNotice({ sender: 1n, term: 2, sideReport } as unknown as LeaderNotice);
  expect(quorate.internal.v1.LeaderNotice.decode(bytes).claim?.kind).toBe("held");
  expect(decodeLeaderNotice(bytes).sideReport).toEqual(sideReport);
});
