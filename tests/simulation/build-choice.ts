import { randomChance, type Prng } from "@quorate/base";
import { CLUSTER_VERSION_MAX, CLUSTER_VERSION_USUAL } from "@quorate/state-machine";

/**
 * Sometimes all members must run this version at once. Otherwise the cluster version would never be raised while there
 * are faults.
 */
const THIS_BUILD_CHANCE = 0.7;

/** Chooses a version for each start of a member: this one, or the previous one until it is found to be too old. */
export class BuildChoice {
  #clusterVersionMax = CLUSTER_VERSION_MAX;
  /** True if the operator knows that only this version works. */
  #needsThisBuild = false;
  #refusals = 0;

  constructor(
    private readonly options: { readonly mixesBuilds: boolean },
    private readonly dependencies: { readonly prng: Prng },
  ) {}

  /** The highest cluster version that the last started version can apply. */
  get clusterVersionMax(): number {
    return this.#clusterVersionMax;
  }

  get isThisBuild(): boolean {
    return this.#clusterVersionMax === CLUSTER_VERSION_MAX;
  }

  /** How often the previous version found that it is too old, and ended. */
  get refusals(): number {
    return this.#refusals;
  }

  draw(): void {
    const isThisBuild =
      !this.options.mixesBuilds ||
      this.#needsThisBuild ||
      randomChance(this.dependencies.prng, THIS_BUILD_CHANCE);
    this.#clusterVersionMax = isThisBuild ? CLUSTER_VERSION_MAX : CLUSTER_VERSION_USUAL - 1;
  }

  /** The previous version is too old. */
  refused(): void {
    this.#refusals += 1;
    this.upgrade();
  }

  /** From now on, starts only this version. */
  upgrade(): void {
    this.#needsThisBuild = true;
  }
}
