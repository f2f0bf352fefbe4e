import { majorityOf, toleratedFailures } from "@quorate/quorum";

/** A hint for an operator about a setting that works but has a disadvantage. */
export interface Advice {
  /** One sentence that says what is unfavourable, and why it matters. */
  readonly text: string;
  /** One sentence that says what to do. */
  readonly remedy: string;
}

/** More voters make every write slower, with little gain in safety. etcd gives the same advice. */
const ADVISED_VOTERS_MAX = 7;

/**
 * Warns of an even or a very large number of voters.
 *
 * @param voterCount The number of members, without learners.
 */
export function voterCountAdvice(voterCount: number, hasWitness = false): Advice | undefined {
  const faultTolerance = toleratedFailures(voterCount, voterCount);
  if (voterCount > 1 && voterCount % 2 === 0 && !hasWitness)
    return {
      text: `${voterCount} voters survive the loss of ${faultTolerance}, as ${voterCount - 1} do: a majority is ${majorityOf(voterCount)}, and the extra voter is one more that may break`,
      remedy: `Run ${voterCount - 1} or ${voterCount + 1}.`,
    };
  if (voterCount > ADVISED_VOTERS_MAX)
    return {
      text: `${voterCount} voters: each write waits for ${majorityOf(voterCount)} disks, and the leader sends everything ${voterCount - 1} times`,
      remedy: `Run 5, or ${ADVISED_VOTERS_MAX}; let others be learners, or gateways.`,
    };
  return undefined;
}

/**
 * Warns if several voters depend on a single broker.
 *
 * @param brokerCount The number of brokers that work independently of each other.
 */
export function brokerCountAdvice(voterCount: number, brokerCount: number): Advice | undefined {
  if (voterCount < 2 || brokerCount > 1) return undefined;
  return {
    text: `${voterCount} voters meet at a single broker: when it is down, or its machine, nothing is agreed on, however many of them run`,
    remedy: "Run a cluster of three brokers, or one beside each member (quorate member does that by itself).",
  };
}
