import {
  afterPrefix,
  randomChance,
  randomInteger,
  randomPick,
  decodeUtf8,
  utf8,
  type Prng,
  type VirtualTime,
} from "@quorate/base";
import { liveKeyValueBytes } from "@quorate/mvcc";
import { quorate } from "@quorate/protocol";
import { listedQuotas } from "../../libs/state-machine/testing/quota-commands";
import { HistoryViolation } from "../consistency/checkers/violation";
import type { SimulatedGateway } from "./simulated-gateway";
import type { SimulatedMember } from "./simulated-member";

/** Prefixes of the keys that clients write. "l" has the next two inside it. */
const PREFIXES = ["a", "b", "l", "lease/", "list/"];

/** An administrator who sets and removes small quotas, and checks the use at each member in between. */
export class QuotaSetter {
  #stopped = false;

  constructor(
    private readonly dependencies: {
      readonly time: VirtualTime;
      readonly prng: Prng;
      readonly gateway: SimulatedGateway;
      readonly members: readonly SimulatedMember[];
    },
  ) {}

  stop(): void {
    this.#stopped = true;
  }

  start(): void {
    const { time, prng, members } = this.dependencies;
    time.setTimer(randomInteger(prng, 100, 1000), () => {
      if (this.#stopped) return;
      for (const member of members) expectExactQuotaUsage(member, { mayBeCounting: true });
      this.#change();
      this.start();
    });
  }

  #change(): void {
    const { prng, gateway } = this.dependencies;
    const prefix = utf8(randomPick(prng, PREFIXES));
    const limits = randomPick(prng, [
      { bytes: randomInteger(prng, 3, 200) },
      { keys: randomInteger(prng, 1, 6) },
      { historyBytes: randomInteger(prng, 100, 2000) },
    ]);
    const action = randomChance(prng, 0.25) ? "remove" : "set";
    const request = action === "set" ? { prefix, limits } : { prefix };
    gateway.changeQuota(action, quorate.api.v1.QuotaSetRequest.encode(request).finish(), () => undefined);
  }
}

/**
 * Compares the use of each quota with a recount of the member's keys. That all members refuse the same
 * requests is in the effect hash.
 *
 * @throws {HistoryViolation}
 */
export function expectExactQuotaUsage(
  { name, state, node }: SimulatedMember,
  { mayBeCounting = false } = {},
): void {
  // A member that has lost a part of its state has rows of different times.
  if (state === undefined || node?.isServing !== true) return;
  for (const { prefix, use } of listedQuotas(state.stateMachine, {})) {
    if (use.counting && mayBeCounting) continue;
    let bytes = 0;
    let keys = 0;
    using rows = state.store.scan("latest", prefix, afterPrefix(prefix));
    for (let row = rows.next(); row !== undefined; row = rows.next(), keys += 1)
      bytes += liveKeyValueBytes(row.key, row.value);
    if (use.counting || use.bytes !== bytes || use.keys !== keys)
      throw new HistoryViolation(
        `${name} has ${keys} keys with ${bytes} bytes in ${decodeUtf8(prefix)}, but its quota tells ${JSON.stringify(use)}`,
      );
  }
}
