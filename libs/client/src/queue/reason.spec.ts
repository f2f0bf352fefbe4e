import { describeThrown } from "./reason";

describe("the reason of a failed job", () => {
  it.each([
    [new Error("busy"), "busy"],
    ["busy", "busy"],
    [{ status: 503 }, "{ status: 503 }"],
    [
      Object.assign(Object.create(null) as object, { status: 503 }),
      "[Object: null prototype] { status: 503 }",
    ],
  ])("tells what was thrown: %o", (thrown, reason) => {
    expect(describeThrown(thrown)).toBe(reason);
  });
});
