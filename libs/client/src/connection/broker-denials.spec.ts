import { EMPTY_BYTES } from "@quorate/base";
import type { RequestResult } from "@quorate/transport";
import { BrokerDenials } from "./broker-denials";

describe("a denial of the broker", () => {
  it("ends no request that may have passed before the permissions changed", () => {
    const denials = new BrokerDenials(undefined);
    const callbacks: ((result: RequestResult) => void)[] = [];
    const guarded = denials.wrap({
      request: (_subject, _payload, _options, callback) => void callbacks.push(callback),
    });
    const ended = jest.fn();
    const send = (): void => guarded.request("a", EMPTY_BYTES, { timeoutMs: 1 }, ended);
    send();
    send();
    denials.handleDenial("a");
    expect(ended).not.toHaveBeenCalled();
    callbacks[1]!({ kind: "no-answer", why: "timeout" });
    send();
    denials.handleDenial("a");
    expect(ended.mock.calls).toEqual([[{ kind: "no-answer", why: "timeout" }]]);
  });
});
