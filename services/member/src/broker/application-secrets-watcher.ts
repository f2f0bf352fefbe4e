import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { backgroundClock, setAlignedInterval, messageOf, type Timer } from "@quorate/base";
import { readApplicationLogins, readSecretList, type BrokerLogin, type SecretList } from "@quorate/broker";
import type { Logger } from "@quorate/telemetry";

const DIRECTORY_CHECK_INTERVAL_MS = 1000;
const COPY_ALL_REMEDY =
  "run quorate broker-config with all applications, and copy all of credentials/ to this member";

/** Tells the broker which applications have access from now on. */
type UpdateLogins = (logins: readonly BrokerLogin[]) => Promise<void>;

/**
 * Watches the directory of `--nats-clients`, so that a removed application or a replaced secret loses its
 * access without a restart.
 */
export class ApplicationSecretsWatcher {
  #logins: readonly BrokerLogin[];
  /**
   * The fingerprint of the directory's files at the last check. A fingerprint changes whenever a file
   * changes.
   */
  #lastCheckedFingerprint: string | undefined;
  /** The fingerprint of the directory's files when they were last read successfully. */
  #lastReadFingerprint: string | undefined;
  /**
   * The fingerprint of the directory's files when an error was last logged, so that the error is logged only
   * once.
   */
  #lastLoggedFingerprint: string | undefined;
  /**
   * The logins that the broker currently accepts. They differ from `#logins` until the broker's configuration
   * has been rewritten.
   */
  #loginsAtBroker: readonly BrokerLogin[];
  /** The secret files that applications.txt doesn't list, and about which a warning was already logged. */
  readonly #warnedUnlistedFiles = new Set<string>();
  /** The last contents of applications.txt that were read. They stay in force while that file is missing. */
  #secretList: SecretList | undefined;
  #isSecretListMissing = false;

  /** @throws {BrokerAccessError} The directory can't be used. */
  constructor(
    private readonly directory: string,
    private readonly logger: Logger,
  ) {
    this.#logins = this.#readLogins({ mayBeEmpty: false });
    this.#loginsAtBroker = this.#logins;
  }

  get logins(): readonly BrokerLogin[] {
    return this.#logins;
  }

  /** Starts to check the directory periodically, and calls `updateLogins` when the logins change. */
  follow(updateLogins: UpdateLogins): Timer {
    let runningCheck: Promise<void> | undefined;
    return setAlignedInterval(backgroundClock, DIRECTORY_CHECK_INTERVAL_MS, () => {
      runningCheck ??= this.check(updateLogins).finally(() => (runningCheck = undefined));
    });
  }

  async check(updateLogins: UpdateLogins): Promise<void> {
    const fingerprint = await directoryFingerprint(this.directory).catch(messageOf);
    // The files are read only once they are unchanged between two checks. A directory that is still being
    // copied would lock out the applications whose files have not arrived yet.
    const isUnchangedSinceLastCheck = fingerprint === this.#lastCheckedFingerprint;
    this.#lastCheckedFingerprint = fingerprint;
    try {
      if (isUnchangedSinceLastCheck && fingerprint !== this.#lastReadFingerprint) {
        this.#logins = this.#readLogins({ mayBeEmpty: true });
        this.#lastReadFingerprint = fingerprint;
        this.#lastLoggedFingerprint = undefined;
      }
    } catch (error) {
      this.#logOnce(fingerprint, error);
    }
    try {
      if (isDeepStrictEqual(this.#logins, this.#loginsAtBroker)) return;
      await updateLogins(this.#logins);
      this.#loginsAtBroker = this.#logins;
      this.logger.info("the applications of --nats-clients have changed", {
        admitted: this.#logins.map(({ name }) => name),
      });
    } catch (error) {
      this.#logOnce(fingerprint, error);
    }
  }

  #logOnce(fingerprint: string, error: unknown): void {
    if (fingerprint === this.#lastLoggedFingerprint) return;
    this.#lastLoggedFingerprint = fingerprint;
    this.logger.error("cannot apply the change of --nats-clients: the earlier secrets still give access", {
      error,
    });
  }

  #readLogins(options: { readonly mayBeEmpty: boolean }): readonly BrokerLogin[] {
    const warn = (path: string): void => {
      if (this.#warnedUnlistedFiles.has(path)) return;
      this.#warnedUnlistedFiles.add(path);
      this.logger.warn(`${path} gives no access, because applications.txt doesn't name it`, {
        remedy: COPY_ALL_REMEDY,
      });
    };
    const list = readSecretList(this.directory);
    this.#secretList = list ?? this.#secretList;
    const logins = readApplicationLogins(this.directory, warn, { ...options, list: this.#secretList });
    if (list === undefined && !this.#isSecretListMissing)
      this.logger.warn(
        `${this.directory} has no applications.txt: the last one stays in force, but this member can't restart`,
        {
          remedy: COPY_ALL_REMEDY,
        },
      );
    this.#isSecretListMissing = list === undefined;
    return logins;
  }
}

/** Returns a text that changes when a file is added, deleted, written or given another mode. */
async function directoryFingerprint(directory: string): Promise<string> {
  const fileFingerprints: string[] = [];
  for (const file of await readdir(directory)) {
    const stats = await stat(join(directory, file)).catch(() => undefined);
    fileFingerprints.push(`${file}:${stats?.ino}:${stats?.size}:${stats?.ctimeMs}`);
  }
  return fileFingerprints.join();
}
