import type { PartFetcher } from "../call/part-fetcher";
import type { CallContext } from "../call/api-method";
import { ResponseBudget } from "./response-budget";
import { LargeResponseDelivery } from "./large-response-delivery";

describe("a response that is too large to be joined", () => {
  it.each([
    ["read", { code: "answer-too-large", unknownOutcome: false }],
    ["write", { code: "internal", unknownOutcome: true }],
  ])("fails a %s, and never says that a write has had no effect", (kind, failure) => {
    const part = { kind: "part", content: new Uint8Array(1), totalBytes: 2 ** 30, isLast: false };
    const parts = {
      isOfWrite: kind === "write",
      next: (got: (next: object) => void) => got(part),
      close: jest.fn(),
      sizeListeners: [],
    } as unknown as PartFetcher;
    const done = jest.fn();
    const delivery = new LargeResponseDelivery(new ResponseBudget({ bytesMax: 2 ** 26 }), 2 ** 26);
    delivery.deliver(new Uint8Array(1), parts, {} as CallContext, done);
    expect(done.mock.calls).toMatchObject([[{ kind: "failed", failure }]]);
  });
});
