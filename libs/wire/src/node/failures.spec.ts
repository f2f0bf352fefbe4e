import { quorate } from "@quorate/protocol";
import { failureFromWire, failureOf, mayHaveTakenEffect, failureToWire } from "./failures";

const { Failure } = quorate.internal.v1;
const mayHaveEffect = (sent: quorate.internal.v1.Failure.$Properties): boolean =>
  mayHaveTakenEffect(failureFromWire(Failure.decode(Failure.encode(sent).finish())));

describe("a request that has failed", () => {
  const voided = failureOf({ code: "voided", index: 7 });

  it("may have taken effect after an internal error", () => {
    expect(mayHaveEffect(failureToWire({ code: "internal", detail: "disk on fire" }))).toBe(true);
    expect(mayHaveEffect(failureToWire(failureOf({ code: "key-not-found" })))).toBe(false);
  });

  it("has had no effect if it was voided, whatever the text says", () => {
    expect(mayHaveEffect(failureToWire({ ...voided, detail: "other words" }))).toBe(false);
  });

  it("may have taken effect if only its text says that it was voided", () => {
    expect(mayHaveEffect({ code: Failure.Code.INTERNAL, detail: voided.detail })).toBe(true);
  });
});
