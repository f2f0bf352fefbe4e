/** etcd's answers to a promotion, a removal and an addition that have been made before. */
const MADE_BEFORE = /can only promote a learner member(?! which)|member not found|Peer URLs already exists/;

/**
 * Prepares a change of the membership for `eventually`. An attempt may fail although it has taken effect, for example in an election.
 * All later attempts are then refused, and that refusal counts as success.
 *
 * @returns One attempt. It resolves with `true` after such a refusal.
 */
export function repeatable<T>(change: () => Promise<T>): () => Promise<T | true> {
  let hasFailed = false;
  return () =>
    change().catch((error: unknown) => {
      if (hasFailed && MADE_BEFORE.test(String(error))) return true;
      hasFailed = true;
      throw error;
    });
}
