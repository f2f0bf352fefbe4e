import { utf8 } from "@quorate/base";
import type { InitialMemberResponse } from "@quorate/lifecycle";
import { decodeBootstrapResponse, encodeBootstrapResponse } from "./bootstrap-messages";

const COPY = { clusterId: 0xc1n, revision: 6, lastIndex: 9, appliedIndex: 9, hasLeader: true };
const RESPONSES: InitialMemberResponse[] = [
  { kind: "empty", directoryId: "d1", without: [0xan] },
  { kind: "begun", agreement: undefined, copy: undefined },
  { kind: "begun", agreement: { clusterId: 0xc1n, directories: new Map([[0xan, "d1"]]) }, copy: COPY },
];

describe("a message between initial members", () => {
  it("is decoded as it was encoded", () => {
    for (const response of RESPONSES)
      expect(decodeBootstrapResponse(encodeBootstrapResponse(response))).toEqual(response);
  });

  it("is ignored if it has the form of builds that agree on no directories", () => {
    for (const text of ["new", "has-run", '{"state":"empty"}'])
      expect(decodeBootstrapResponse(utf8(text))).toBeUndefined();
  });

  it.each(["", "{", "null", "7", '{"state":"else"}', '{"state":"begun","clusterId":"no id"}'])(
    "is ignored if it is malformed: %j",
    (text) => {
      expect(decodeBootstrapResponse(utf8(text))).toBeUndefined();
    },
  );
});
