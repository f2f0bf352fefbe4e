import { quorate } from "@quorate/protocol";
import { failureFromWire, failureOf, mayFollowEffect, wireFailure } from "./failures";

const { Failure } = quorate.internal.v1;
const mayHaveEffect = (sent: quorate.internal.v1.Failure.$Properties): boolean =>
  mayFollowEffect(failureFromWire(Failure.decode(Failure.encode(sent).finish())));

describe("a request that has failed", () => {
  const voided = failureOf({ code: "voided", index: 7 });
  const EARLIER_TEXT = "no member could apply this request, so it changed nothing";

  it("may have taken effect after an internal error", () => {
    expect(mayHaveEffect(wireFailure({ code: "internal", detail: "disk on fire" }))).toBe(true);
    expect(mayHaveEffect(wireFailure(failureOf({ code: "key-not-found" })))).toBe(false);
  });

  it("has had no effect if it was voided, whatever the text says", () => {
    expect(mayHaveEffect(wireFailure({ ...voided, detail: "other words" }))).toBe(false);
  });

  it("is known as voided to and from earlier builds, which have only the text", () => {
    expect(mayHaveEffect({ code: Failure.Code.INTERNAL, detail: `${EARLIER_TEXT}; see entry 7` })).toBe(
      false,
    );
    expect(voided.detail.slice(0, EARLIER_TEXT.length)).toBe(EARLIER_TEXT);
  });
});
