import { CommandError } from "../terminal/command-error";

/**
 * Matches an inbox subject. Every user may use its inbox in its own cluster, so a denied inbox suggests a
 * wrong cluster name.
 */
const INBOX = /^quorate\.[^.]+\.inbox\./;

/**
 * Fails a command as soon as the broker denies one of its requests. The command would otherwise wait for a
 * response that never comes. A denied request has changed nothing.
 */
export class DeniedRequest {
  readonly #denied = Promise.withResolvers<never>();

  constructor() {
    this.#denied.promise.catch(() => undefined); // most commands are never refused
  }

  /** Call this with each subject that the broker refuses. */
  reportDenied(subject: string): void {
    const message =
      `The broker does not allow this user to use ${subject}, so nothing was changed. ` +
      (INBOX.test(subject)
        ? "Check the name in --cluster first. If it is right, you need another login. "
        : "") +
      "Run the command on the machine of a member, as a user who may read its data directory: --data-dir DIR. Or give the secret of a user who may: --broker-credentials FILE. " +
      "A member keeps it in broker/admin.nkey, and that for `backup now --target` in broker/backup.nkey.";
    this.#denied.reject(new CommandError(message));
  }

  /**
   * Returns the result of `pending`, unless the broker denies a request first.
   *
   * @throws {CommandError} The broker has denied a request.
   * @throws The errors of `pending`.
   */
  guard<T>(pending: Promise<T>): Promise<T> {
    return Promise.race([pending, this.#denied.promise]);
  }
}
