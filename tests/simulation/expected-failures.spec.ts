// The seeds that are known to fail, and aren't fixed yet. Each must fail with exactly its message, so that
// this list stays true. When a seed passes, find out why. If its bug is fixed, move it to the rare seeds of
// `lifecycle/lifecycle.spec.ts`.
//
// This file is not in `lifecycle/`, because mutants run the specs there. A seed that only fails differently
// would seem to catch a mutant.
import type { Topology } from "./lifecycle/seed-context";
import { runLifecycleSeed } from "./lifecycle/run-lifecycle-seed";
import { Violation } from "./lifecycle/violation";

interface ExpectedFailure {
  readonly seed: number;
  readonly topology: Topology;
  readonly cause: string;
  readonly message: string;
}

const LIFECYCLE: readonly ExpectedFailure[] = [
  {
    seed: 773586077,
    topology: "sites",
    cause: "the operator needs nine commands after a failover, two lost machines and swapped volumes",
    message: "the operator needs more than 8 commands",
  },
  {
    seed: 497439198,
    topology: "witness",
    cause: "all disks go back in time, and the old claim is used again before the store allows its renewal",
    message: "m1 leads by a claim, without a write that is older than a note",
  },
  {
    seed: 910012026,
    topology: "plain",
    cause: "the operator needs ten commands after three corrupt members, one of which was forced",
    message: "the operator needs more than 9 commands",
  },
];

describe("the lifecycle simulation", () => {
  it.each(LIFECYCLE)("still fails seed $seed ($topology): $cause", async ({ seed, topology, message }) => {
    await expect(runLifecycleSeed(seed, undefined, topology)).rejects.toEqual(new Violation(message));
  });
});
