import { decodeUtf8, utf8 } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { decodeHealMessage, encodeHealMessage, type Applicant, type HealMessage } from "./heal-messages";

const id = (2n ** 64n - 1n) as MemberId;
const applicant: Applicant = {
  id,
  formerId: id,
  clusterId: 1n,
  name: "m",
  peerUrls: ["a"],
  clientUrls: [],
  wish: "spare",
  clusterVersionMax: 9,
};

describe("a message about healing", () => {
  it("is decoded as it was encoded", () => {
    const messages: HealMessage[] = [
      { kind: "admit", applicant, isTrial: true },
      { kind: "survey", about: [id] },
      { kind: "survey", about: [], history: { clusterId: id, mark: 5 } },
      { kind: "granted", clusterId: id },
    ];
    expect(messages.map((message) => decodeHealMessage(encodeHealMessage(message)))).toEqual(messages);
  });

  it("has only the text of a refusal, and not its cause", () => {
    const payload = encodeHealMessage({
      kind: "refused",
      why: "no",
      cause: { kind: "removed-by-person", id },
    });
    expect(decodeUtf8(payload)).toBe('{"kind":"refused","why":"no"}');
  });

  it("is ignored if it is incomplete, or a question of an initial member", () => {
    const texts = [
      "",
      "null",
      '{"kind":"admit"}',
      '{"kind":"leave","id":"x"}',
      '{"asker":"1","hasBegun":true}',
    ];
    const wrong = [{ id: 0n }, { name: "" }, { peerUrls: "a" }, { wish: "leader" }].map((field) =>
      encodeHealMessage({
        kind: "admit",
        applicant: { ...applicant, ...field } as Applicant,
        isTrial: false,
      }),
    );
    expect(
      [...texts.map((text) => utf8(text)), ...wrong].filter((payload) => decodeHealMessage(payload)),
    ).toEqual([]);
  });
});
