import { BackupRepository, openBlobStore } from "@quorate/backup";
import { asError, messageOf, type Clock } from "@quorate/base";
import type { QueryResponses } from "@quorate/lifecycle";
import { findLastBackup } from "../startup/restore/last-backup";

/**
 * How long a caller waits for a listing, which goes on in the background after that. A store that hangs must
 * not keep the member from noticing a cluster to join.
 */
const LISTING_WAIT_MS = 2000;
/** The pause between two listings. */
const LISTING_INTERVAL_MS = 2000;

/**
 * Lists `--backup-target` for an initial member without data. That needs no encryption key, because the id of
 * a backup contains its time.
 */
export class BackupTargetLister implements Disposable {
  /** The result of the last listing that has ended. */
  last: QueryResponses["backups"] | undefined;
  #listing: Promise<void> | undefined;
  #nextAt = -Infinity;
  #variables: Disposable | undefined;

  constructor(
    private readonly location: { readonly target: string; readonly cluster: string },
    private readonly clock: Clock,
    private readonly list: typeof listBackupIds = listBackupIds,
  ) {}

  async poll(): Promise<QueryResponses["backups"]> {
    if (this.clock.now() >= this.#nextAt) this.#listing ??= this.#refresh();
    const timeout = Promise.withResolvers<void>();
    const timer = this.clock.setTimer(LISTING_WAIT_MS, timeout.resolve);
    await Promise.race([this.#listing, timeout.promise]);
    timer.cancel();
    return this.last ?? { kind: "unreadable", problem: "Its listing has not ended yet" };
  }

  /** Restores the process's own environment variables, also if a listing hangs. */
  [Symbol.dispose](): void {
    this.#variables?.[Symbol.dispose]();
    this.#variables = undefined;
  }

  async #refresh(): Promise<void> {
    this.#variables ??= useTargetVariables(process.env);
    this.last = await this.list(this.location).then(
      (ids) => ({ kind: "listed", last: findLastBackup(ids), listedAt: Date.now() }),
      (error: unknown) => ({ kind: "unreadable", problem: messageOf(error).replace(/\.$/, "") }),
    );
    this.#nextAt = this.clock.now() + LISTING_INTERVAL_MS;
    this.#listing = undefined;
  }
}

/**
 * Returns the ids of a cluster's backups in the target. Data without a manifest count too: they show that a
 * cluster has run.
 */
async function listBackupIds({ target, cluster }: { target: string; cluster: string }): Promise<string[]> {
  await using store = await openBlobStore(target).catch((error: unknown) => {
    // The agent makes the directory with its first backup.
    const { code } = (asError(error).cause ?? {}) as NodeJS.ErrnoException;
    if (code === "ENOENT" && !target.startsWith("s3:")) return undefined;
    throw error;
  });
  if (store === undefined) return [];
  const repository = new BackupRepository({ cluster, key: undefined }, { store });
  const readsNone = (): boolean => true;
  const { listing, unfinished } = await repository.loadAll(() => false, readsNone);
  return [...listing.keys(), ...unfinished];
}

const TARGET_VARIABLE = /^BACKUP_(AWS_\w+|(?:HTTPS?|NO)_PROXY|(?:https?|no)_proxy)$/;
/**
 * The variables that concern only the connection. If any other one is set, the target may have credentials of
 * its own, which the usual keys would override.
 */
const CONNECTION_VARIABLE = /proxy$|^AWS_(CA_BUNDLE|ENDPOINT_URL(_S3)?|(DEFAULT_)?REGION)$/i;
const CREDENTIAL_VARIABLES = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];

/**
 * The witness may need other keys or another proxy than the target, and the SDK reads both from the
 * environment. So a variable such as `BACKUP_AWS_ACCESS_KEY_ID` stands in for the usual one, until the result
 * is disposed of.
 */
export function useTargetVariables(env: NodeJS.ProcessEnv): Disposable {
  const overrides = Object.entries(env).flatMap(([name, value]) => {
    // Node reads its extra CAs only at its start. A bundle has the same effect on S3.
    const isBundle = name === "BACKUP_NODE_EXTRA_CA_CERTS" && env["BACKUP_AWS_CA_BUNDLE"] === undefined;
    const standardName = isBundle ? "AWS_CA_BUNDLE" : TARGET_VARIABLE.exec(name)?.[1];
    return standardName === undefined ? [] : [[standardName, value] as const];
  });
  const unsetNames = overrides.every(([name]) => CONNECTION_VARIABLE.test(name)) ? [] : CREDENTIAL_VARIABLES;
  const newValues = new Map([...unsetNames.map((name) => [name, undefined] as const), ...overrides]);
  const oldValues = new Map([...newValues.keys()].map((name) => [name, env[name]]));
  const set = (values: typeof oldValues): void => {
    for (const [name, value] of values)
      if (value === undefined) delete env[name];
      else env[name] = value;
  };
  set(newValues);
  return { [Symbol.dispose]: () => set(oldValues) };
}
