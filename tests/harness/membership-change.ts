/** etcd's error for a change that was already made, by etcdctl's subcommand for the change. */
const ALREADY_APPLIED_ERRORS: Readonly<Record<string, RegExp>> = {
  add: /Peer URLs already exists/,
  promote: /can only promote a learner member(?! which)/,
  remove: /member not found/,
};

/**
 * Prepares a change of the membership for `eventually`. An attempt may fail although it has taken effect, for
 * example in an election. All later attempts are then refused, and that refusal counts as success. It doesn't
 * count if no attempt has failed otherwise.
 *
 * @param kind "add", "promote" or "remove".
 * @returns One attempt. It resolves with `true` after such a refusal.
 */
export function retryableChange<T>(kind: string, change: () => Promise<T>): () => Promise<T | true> {
  let mayHaveApplied = false;
  return () =>
    change().catch((error: unknown) => {
      if (ALREADY_APPLIED_ERRORS[kind]?.test(String(error)) !== true) mayHaveApplied = true;
      else if (mayHaveApplied) return true;
      throw error;
    });
}
