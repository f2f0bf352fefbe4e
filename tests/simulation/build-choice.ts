import { randomChance, type Prng } from "@quorate/base";
import { CLUSTER_VERSION_MAX } from "@quorate/state-machine";

/**
 * The version of a build that doesn't exist yet. It has no new rules, but it lets the leader raise the
 * cluster version under faults.
 */
const NEXT_VERSION = CLUSTER_VERSION_MAX + 1;

/**
 * The chance that a start uses the next build. It is high so that sometimes all members run that build at
 * once. Otherwise the cluster version would never be raised while there are faults.
 */
const NEXT_BUILD_CHANCE = 0.7;

/**
 * Chooses a build for each start of a member in an upgrade: the next one, or this one until it is found to be
 * too old.
 */
export class BuildChoice {
  /** The highest cluster version in the end. */
  readonly finalVersion: number;
  #clusterVersionMax: number;
  /** True once the operator knows that only the final build works. */
  #needsFinalBuild = false;
  #refusals = 0;

  constructor(
    private readonly options: { readonly mixesBuilds: boolean },
    private readonly dependencies: { readonly prng: Prng },
  ) {
    this.finalVersion = options.mixesBuilds ? NEXT_VERSION : CLUSTER_VERSION_MAX;
    this.#clusterVersionMax = this.finalVersion;
  }

  /** The highest cluster version that the last started build can apply. */
  get clusterVersionMax(): number {
    return this.#clusterVersionMax;
  }

  get isUpgraded(): boolean {
    return this.#clusterVersionMax === this.finalVersion;
  }

  /** How often the older build found that it is too old, and ended. */
  get refusals(): number {
    return this.#refusals;
  }

  chooseBuild(): void {
    const isUpgraded =
      !this.options.mixesBuilds ||
      this.#needsFinalBuild ||
      randomChance(this.dependencies.prng, NEXT_BUILD_CHANCE);
    this.#clusterVersionMax = isUpgraded ? this.finalVersion : CLUSTER_VERSION_MAX;
  }

  /** Records that the older build has refused to start because it is too old. */
  onRefused(): void {
    this.#refusals += 1;
    this.upgrade();
  }

  /** From now on, starts only the final build. */
  upgrade(): void {
    this.#needsFinalBuild = true;
  }
}
