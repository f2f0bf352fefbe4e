import { CommandError } from "../terminal/command-error";

/**
 * Matches the NATS subject of an inbox, on which a client receives responses. The subject contains the
 * cluster's name. Every user may subscribe to its inbox in its own cluster, so a denied inbox suggests that
 * the user gave the wrong cluster name.
 */
const INBOX_SUBJECT_PATTERN = /^quorate\.[^.]+\.inbox\./;

/**
 * Fails a command as soon as the broker denies one of its requests. The command would otherwise wait for a
 * response that never comes. A denied request has changed nothing.
 */
export class BrokerDenialGuard {
  readonly #rejectedOnDenial = Promise.withResolvers<never>();

  constructor() {
    // Avoid an unhandled rejection if nobody waits in `guard`.
    this.#rejectedOnDenial.promise.catch(() => undefined);
  }

  /** Call this with each subject that the broker refuses. */
  reportDenied(subject: string): void {
    const message =
      `The broker does not allow this user to use ${subject}, so nothing was changed. ` +
      (INBOX_SUBJECT_PATTERN.test(subject)
        ? "Check the name in --cluster first. If it is right, you need another login. "
        : "") +
      "Run the command on the machine of a member, as a user who may read its data directory: --data-dir DIR. Or give the secret of a user who may: --broker-credentials FILE. " +
      "A member keeps it in broker/admin.nkey, and that for `backup now --target` in broker/backup.nkey.";
    this.#rejectedOnDenial.reject(new CommandError(message));
  }

  /**
   * Returns the result of `operation`, unless the broker denies a request first.
   *
   * @throws {CommandError} The broker has denied a request.
   * @throws The errors of `operation`.
   */
  guard<T>(operation: Promise<T>): Promise<T> {
    return Promise.race([operation, this.#rejectedOnDenial.promise]);
  }
}
