import { majorityOf, toleratedFailures } from "@quorate/quorum";

/** A hint for an operator about a setting that works but has a disadvantage. */
export interface Advice {
  /** One sentence that says what is unfavourable, and why it matters. */
  readonly text: string;
  /** One sentence that says what to do. */
  readonly remedy: string;
}

/** More voters make every write slower, with little gain in safety. etcd gives the same advice. */
const VOTERS_MAX = 7;

/**
 * Warns of an even or a very large number of voters.
 *
 * @param voters The number of members, without learners.
 */
export function voterCountAdvice(voters: number, hasWitness = false): Advice | undefined {
  const faultTolerance = toleratedFailures(voters, voters);
  if (voters > 1 && voters % 2 === 0 && !hasWitness)
    return {
      text: `${voters} voters survive the loss of ${faultTolerance}, as ${voters - 1} do: a majority is ${majorityOf(voters)}, and the extra voter is one more that may break`,
      remedy: `Run ${voters - 1} or ${voters + 1}.`,
    };
  if (voters > VOTERS_MAX)
    return {
      text: `${voters} voters: each write waits for ${majorityOf(voters)} disks, and the leader sends everything ${voters - 1} times`,
      remedy: `Run 5, or ${VOTERS_MAX}; let others be learners, or gateways.`,
    };
  return undefined;
}

/**
 * Warns if several voters depend on a single broker.
 *
 * @param brokers The number of brokers that work independently of each other.
 */
export function brokerCountAdvice(voters: number, brokers: number): Advice | undefined {
  if (voters < 2 || brokers > 1) return undefined;
  return {
    text: `${voters} voters meet at a single broker: when it is down, or its machine, nothing is agreed on, however many of them run`,
    remedy: "Run a cluster of three brokers, or one beside each member (quorate member does that by itself).",
  };
}
