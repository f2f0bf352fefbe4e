/** What a seed decides: the objects of a namespace, their history, the accident, and how the undo goes. */
import { randomChance, randomInteger, randomPick, seededPrng, type Prng } from "@quorate/base";

/** The resources that the API server encrypts at rest. */
export type Encryption = "nothing" | "secrets" | "everything";

export interface StatefulSetPlan {
  readonly name: string;
  /** As in its manifest. */
  readonly replicas: number;
  /**
   * Replicas that are added after all other objects exist, so that their claims are much younger than the
   * StatefulSet.
   */
  readonly lateReplicas: number;
  /** True for `whenDeleted: Delete`, which makes the StatefulSet the owner of its claims. */
  readonly ownsClaims: boolean;
  /** When it is deleted with `--cascade=orphan` and created again: before or after the restore point. */
  readonly recreated: "never" | "before" | "after";
  /** True if a custom resource owns it at the restore point, as with an operator. */
  readonly isOperated: boolean;
  /**
   * What happens to it if only a part of the namespace is deleted. Unless it is kept, its claims are deleted
   * too.
   */
  readonly fate: "kept" | "deleted" | "scaled to zero";
}

/** A Deployment with a Service. */
export interface DeploymentPlan {
  readonly name: string;
  readonly replicas: number;
  readonly isDeleted: boolean;
}

/** An old object that gets a young owner. */
export interface AdoptionPlan {
  readonly name: string;
  readonly dependant: "ConfigMap" | "Secret" | "Widget";
  readonly owner: "ConfigMap" | "Widget";
  /**
   * False if the dependant was made by hand. Then applying the manifests again creates only its owner anew.
   */
  readonly isInManifests: boolean;
  readonly isDeleted: boolean;
}

export interface Scenario {
  readonly seed: number;
  readonly encryption: Encryption;
  readonly statefulSets: readonly StatefulSetPlan[];
  readonly deployments: readonly DeploymentPlan[];
  readonly adoptions: readonly AdoptionPlan[];
  /**
   * Objects that no manifest has. They are created between the old and the young objects, and every accident
   * deletes them.
   */
  readonly filler: { readonly count: number; readonly bytesEach: number };
  /** With "part", each plan above says what happens to its objects. */
  readonly deleted: "namespace" | "part";
  /** Whether the manifests are applied again between the accident and the undo. */
  readonly isAppliedAgain: boolean;
  /** The share of the plan's bytes after which the undo is killed. */
  readonly interruptedAt: number | undefined;
}

/** With the other objects, a large namespace has about 5,000. */
export const LARGE_FILLER = 4900;

export function drawScenario(seed: number): Scenario {
  const prng = seededPrng(seed);
  const some = <T>(low: number, high: number, draw: (at: number) => T): T[] =>
    Array.from({ length: randomInteger(prng, low, high) }, (_, at) => draw(at));
  return {
    seed,
    encryption: randomPick(prng, ["nothing", "nothing", "secrets", "everything"] as const),
    statefulSets: some(2, 4, (at) => ({
      name: `db${at}`,
      replicas: randomInteger(prng, 1, 2),
      lateReplicas: randomInteger(prng, 0, 2),
      ownsClaims: randomChance(prng, 0.5),
      isOperated: at % 2 === 0,
      recreated: randomPick(prng, ["never", "never", "before", "after"] as const),
      fate: randomPick(prng, ["kept", "deleted", "deleted", "scaled to zero"] as const),
    })),
    deployments: some(1, 2, (at) => ({
      name: `web${at}`,
      replicas: randomInteger(prng, 1, 4),
      isDeleted: randomChance(prng, 0.7),
    })),
    adoptions: some(2, 5, (at) => ({
      name: `adopted${at}`,
      dependant: randomPick(prng, ["ConfigMap", "Secret", "Widget"] as const),
      owner: randomPick(prng, ["ConfigMap", "Widget"] as const),
      isInManifests: at > 0,
      isDeleted: randomChance(prng, 0.7),
    })),
    filler: drawFiller(prng),
    deleted: randomChance(prng, 0.6) ? "namespace" : "part",
    isAppliedAgain: randomChance(prng, 0.35),
    interruptedAt: randomChance(prng, 0.4) ? randomInteger(prng, 55, 95) / 100 : undefined,
  };
}

/**
 * A transaction of the undo has up to 1.4 MiB. Most seeds need three of them, and reach that by padding,
 * which is cheaper than objects.
 */
function drawFiller(prng: Prng): Scenario["filler"] {
  const size = randomInteger(prng, 1, 10);
  if (size === 1) return { count: 10, bytesEach: 100 };
  if (size === 10) return { count: LARGE_FILLER, bytesEach: 200 };
  const count = randomInteger(prng, 140, 260);
  return { count, bytesEach: Math.round(3_200_000 / count) };
}
