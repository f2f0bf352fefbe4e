import { CommandError } from "../terminal/command-error";

/** Every user may use its inbox, but only in its own cluster. */
const INBOX = /^quorate\.[^.]+\.inbox\./;

/** Ends a command whose request the broker has refused. It would wait in vain for the response, and a refused call has changed nothing. */
export class DeniedRequest {
  readonly #denied = Promise.withResolvers<never>();

  constructor() {
    this.#denied.promise.catch(() => undefined); // most commands are never refused
  }

  /** Call this with each subject that the broker refuses. */
  notice(subject: string): void {
    const message =
      `The broker does not allow this user to use ${subject}, so nothing was changed. ` +
      (INBOX.test(subject)
        ? "Check the name in --cluster first. If it is right, you need another login. "
        : "") +
      "Run the command on the machine of a member, as a user who may read its data directory: --data-dir DIR. Or give the secret of a user who may: --broker-credentials FILE. " +
      "A member keeps it in broker/admin.nkey, and that for `backup now --target` in broker/backup.nkey.";
    this.#denied.reject(new CommandError(message));
  }

  /** @throws {CommandError} The broker has refused a request. @throws As `work` does. */
  orResultOf<T>(work: Promise<T>): Promise<T> {
    return Promise.race([work, this.#denied.promise]);
  }
}
