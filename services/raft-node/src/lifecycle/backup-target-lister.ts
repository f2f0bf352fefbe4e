import { BackupRepository, openBlobStore } from "@quorate/backup";
import { asError, messageOf, type Clock } from "@quorate/base";
import type { QueryResponses } from "@quorate/lifecycle";
import { findLastBackup } from "../startup/restore/last-backup";

/**
 * How long a caller waits for a listing of the backup target. After that the listing continues in the
 * background. A hanging blob store must not keep the starting member from noticing a cluster that it could
 * join.
 */
const LISTING_WAIT_MS = 2000;
/** The pause between two listings. */
const LISTING_INTERVAL_MS = 2000;

/**
 * Lists the backups in `--backup-target`, so that an initial member without data can tell whether a cluster
 * has run before. Listing needs no encryption key, because the id of a backup contains its time.
 */
export class BackupTargetLister implements Disposable {
  /** The result of the last listing that has ended. */
  last: QueryResponses["backups"] | undefined;
  #pendingListing: Promise<void> | undefined;
  #nextListingAt = -Infinity;
  /** Restores the environment variables that were overridden with their `BACKUP_` variants. */
  #envOverrides: Disposable | undefined;

  constructor(
    private readonly location: { readonly target: string; readonly cluster: string },
    private readonly clock: Clock,
    private readonly list: typeof listBackupIds = listBackupIds,
  ) {}

  async poll(): Promise<QueryResponses["backups"]> {
    if (this.clock.now() >= this.#nextListingAt) this.#pendingListing ??= this.#refresh();
    const timeout = Promise.withResolvers<void>();
    const timer = this.clock.setTimer(LISTING_WAIT_MS, timeout.resolve);
    await Promise.race([this.#pendingListing, timeout.promise]);
    timer.cancel();
    return this.last ?? { kind: "unreadable", problem: "Its listing has not ended yet" };
  }

  /** Restores the process's own environment variables, also if a listing hangs. */
  [Symbol.dispose](): void {
    this.#envOverrides?.[Symbol.dispose]();
    this.#envOverrides = undefined;
  }

  async #refresh(): Promise<void> {
    this.#envOverrides ??= useTargetVariables(process.env);
    this.last = await this.list(this.location).then(
      (ids) => ({ kind: "listed", last: findLastBackup(ids), listedAt: Date.now() }),
      (error: unknown) => ({ kind: "unreadable", problem: messageOf(error).replace(/\.$/, "") }),
    );
    this.#nextListingAt = this.clock.now() + LISTING_INTERVAL_MS;
    this.#pendingListing = undefined;
  }
}

/**
 * Returns the ids of a cluster's backups in the target. Unfinished backups without a manifest count too,
 * because they show that a cluster has run.
 */
async function listBackupIds({ target, cluster }: { target: string; cluster: string }): Promise<string[]> {
  await using store = await openBlobStore(target).catch((error: unknown) => {
    // A missing directory means no backups: the backup agent creates the directory with its first backup.
    const { code } = (asError(error).cause ?? {}) as NodeJS.ErrnoException;
    if (code === "ENOENT" && !target.startsWith("s3:")) return undefined;
    throw error;
  });
  if (store === undefined) return [];
  const repository = new BackupRepository({ cluster, key: undefined }, { store });
  const skipEveryManifest = (): boolean => true;
  const { listing, unfinished } = await repository.loadAll(() => false, skipEveryManifest);
  return [...listing.keys(), ...unfinished];
}

const BACKUP_VARIABLE_PATTERN = /^BACKUP_(AWS_\w+|(?:HTTPS?|NO)_PROXY|(?:https?|no)_proxy)$/;
/**
 * Matches the environment variables that configure only the connection, not the credentials. Any other
 * `BACKUP_` variable may give the backup target its own credentials. The standard AWS key variables must then
 * be unset, because they would take priority.
 */
const CONNECTION_VARIABLE_PATTERN = /proxy$|^AWS_(CA_BUNDLE|ENDPOINT_URL(_S3)?|(DEFAULT_)?REGION)$/i;
const CREDENTIAL_VARIABLES = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];

/**
 * Overrides the standard environment variables with their `BACKUP_` variants, such as
 * `BACKUP_AWS_ACCESS_KEY_ID`, until the result is disposed of. The witness store may need other keys or
 * another proxy than the backup target, and the AWS SDK reads these settings from the environment.
 */
export function useTargetVariables(env: NodeJS.ProcessEnv): Disposable {
  const overrides = Object.entries(env).flatMap(([name, value]) => {
    // Node reads `NODE_EXTRA_CA_CERTS` only at its start. `AWS_CA_BUNDLE` has the same effect for S3.
    const useAsCaBundle = name === "BACKUP_NODE_EXTRA_CA_CERTS" && env["BACKUP_AWS_CA_BUNDLE"] === undefined;
    const standardName = useAsCaBundle ? "AWS_CA_BUNDLE" : BACKUP_VARIABLE_PATTERN.exec(name)?.[1];
    return standardName === undefined ? [] : [[standardName, value] as const];
  });
  const unsetNames = overrides.every(([name]) => CONNECTION_VARIABLE_PATTERN.test(name))
    ? []
    : CREDENTIAL_VARIABLES;
  const newValues = new Map([...unsetNames.map((name) => [name, undefined] as const), ...overrides]);
  const oldValues = new Map([...newValues.keys()].map((name) => [name, env[name]]));
  const setVariables = (values: typeof oldValues): void => {
    for (const [name, value] of values)
      if (value === undefined) delete env[name];
      else env[name] = value;
  };
  setVariables(newValues);
  return { [Symbol.dispose]: () => setVariables(oldValues) };
}
