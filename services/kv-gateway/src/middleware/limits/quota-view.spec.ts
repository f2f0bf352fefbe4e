import { EMPTY_BYTES, decodeUtf8, utf8, VirtualTime } from "@quorate/base";
import { quorate } from "@quorate/protocol";
import { liveQuotaDigest, type QuotaDefinition } from "@quorate/state-machine";
import { definiteFailure } from "../../call/request-failure";
import type { ReadCall } from "../../call/routed-call";
import { QuotaView } from "./quota-view";

const rated = (prefix: string, writeRate = 1): QuotaDefinition => ({
  prefix: utf8(prefix),
  user: "",
  limits: { writeRate },
});
const [A, B] = [rated("a"), rated("b")];
const ANN: QuotaDefinition = { prefix: EMPTY_BYTES, user: "ann", limits: { watchers: 2 } };
const digestOf = (...quotas: QuotaDefinition[]): number =>
  quotas.reduce((sum, quota) => sum + liveQuotaDigest(quota), 0);

/** The spec plays the members. */
class Bench {
  readonly reads: ReadCall[] = [];
  readonly time = new VirtualTime();
  readonly view = new QuotaView(1000, this.time, { tell: (call) => void this.reads.push(call) });

  respond(quotas: QuotaDefinition[], next = EMPTY_BYTES): void {
    this.reads.shift()!.succeed(quorate.api.v1.QuotaListResponse.encode({ quotas, next }).finish());
  }

  get names(): string[] {
    return [
      ...[...this.view.prefixes.from(EMPTY_BYTES)].map(({ prefix }) => decodeUtf8(prefix)),
      ...this.view.users.keys(),
    ];
  }
}

describe("a gateway's view of quotas", () => {
  it("reads all pages once for each digest, and again after a failure", () => {
    const bench = new Bench();
    bench.view.onDigest(0);
    expect(bench.reads).toEqual([]);
    bench.view.onDigest(digestOf(A, ANN));
    bench.reads.shift()!.fail(definiteFailure("timeout"));
    bench.view.onDigest(digestOf(A, ANN));
    bench.respond([A], utf8("next"));
    bench.respond([ANN]);
    bench.view.onDigest(digestOf(A, ANN));
    expect([bench.names, bench.reads]).toEqual([["a", "ann"], []]);
    bench.view.onDigest(digestOf(rated("a", 2), ANN));
    expect(bench.reads).toHaveLength(1);
  });

  it("pauses after it has read thousands", () => {
    const bench = new Bench();
    bench.view.onDigest(1);
    bench.respond(Array.from({ length: 2000 }, (_none, at) => rated(`${at}`)));
    bench.view.onDigest(2);
    expect(bench.reads).toEqual([]);
    bench.time.advance(300);
    bench.view.onDigest(2);
    expect(bench.reads).toHaveLength(1);
  });

  it("keeps its own changes that an earlier read lacks", () => {
    const bench = new Bench();
    bench.view.onDigest(digestOf(A));
    bench.view.applyChange(B);
    bench.view.applyChange({ ...A, limits: {} });
    bench.respond([A]);
    bench.view.onDigest(digestOf(B));
    expect([bench.names, bench.reads]).toEqual([["b"], []]);
  });
});
