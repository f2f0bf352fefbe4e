import { VirtualTime } from "@quorate/base";
import { v3lockpb } from "@quorate/protocol";
import { NO_TRACER } from "@quorate/telemetry";
import { ResponseBudget } from "../response-budget";
import { LargeResponseDelivery } from "../large-response-delivery";
import { ApiCalls } from "../api-calls";
import type { Abandonable } from "../../call/api-method";
import { testGateway } from "../../../testing/test-gateway";
import { RecipeCalls } from "./recipe-calls";
import { RecipeStore } from "./recipe-store";

describe("RecipeCalls", () => {
  it("refuses calls above its limit until another one has ended", async () => {
    const time = new VirtualTime();
    const { gateway } = testGateway({ clock: time, scheduler: time });
    const calls = new ApiCalls(
      { requestTimeoutMs: 7000, maxRequestBytes: 1e6 },
      {
        clock: time,
        tracker: gateway.tracker,
        newestSeen: { revision: 0 },
        tracer: NO_TRACER,
        largeResponses: new LargeResponseDelivery(new ResponseBudget({ bytesMax: 1e6 }), Infinity),
      },
    );
    const store = new RecipeStore({ kv: gateway.kv, lease: gateway.lease, clock: time });
    const recipeCalls = new RecipeCalls(2, calls, store, time);
    const waiting = recipeCalls.method(
      "LockRequest",
      v3lockpb.LockRequest,
      (_request, { signal }) =>
        new Promise((_resolve, reject) => {
          signal.addEventListener("abort", () => reject(signal.reason as Error));
        }),
    );
    const failures: string[] = [];
    const begin = (): Abandonable | undefined =>
      waiting(new Uint8Array(0), { timeoutMs: Infinity, requireLeader: false }, (outcome) => {
        if (outcome.kind === "failed") failures.push(outcome.failure.code);
      });
    const [first] = [begin(), begin(), begin()];
    expect(failures).toEqual(["too-many-requests"]);
    first?.abandon();
    for (let turn = 0; turn < 10; turn += 1) await Promise.resolve();
    begin();
    expect(failures).toHaveLength(1);
    expect(recipeCalls.idle).toBe(false);
    gateway.close();
  });
});
