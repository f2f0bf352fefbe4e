import { BackupRepository, openBlobStore } from "@quorate/backup";
import { asError, messageOf, type Clock } from "@quorate/base";
import type { Answers } from "@quorate/lifecycle";
import { lastBackupOf } from "../startup/restore/last-backup";

/** A store that hangs must not keep the member from noticing a cluster to join. So a look waits no longer, and the listing goes on. */
const LOOK_MS = 2000;
/** The pause between two listings. */
const REUSE_MS = 2000;

/** Lists `--backup-target` for an empty initial member. That needs no key, because the id of a backup has its time. */
export class TargetLookout implements Disposable {
  /** The result of the last listing that has ended. */
  last: Answers["backups"] | undefined;
  #listing: Promise<void> | undefined;
  #nextAt = -Infinity;
  #variables: Disposable | undefined;

  constructor(
    private readonly place: { readonly target: string; readonly cluster: string },
    private readonly clock: Clock,
    private readonly list: typeof listIds = listIds,
  ) {}

  async look(): Promise<Answers["backups"]> {
    if (this.clock.now() >= this.#nextAt) this.#listing ??= this.#refresh();
    const late = Promise.withResolvers<void>();
    const timer = this.clock.setTimer(LOOK_MS, late.resolve);
    await Promise.race([this.#listing, late.promise]);
    timer.cancel();
    return this.last ?? { kind: "unreadable", problem: "Its listing has not ended yet" };
  }

  /** Gives the process its own variables back, also if a listing hangs. */
  [Symbol.dispose](): void {
    this.#variables?.[Symbol.dispose]();
    this.#variables = undefined;
  }

  async #refresh(): Promise<void> {
    this.#variables ??= useTargetVariables(process.env);
    this.last = await this.list(this.place).then(
      (ids) => ({ kind: "listed", last: lastBackupOf(ids), listedAt: Date.now() }),
      (error: unknown) => ({ kind: "unreadable", problem: messageOf(error).replace(/\.$/, "") }),
    );
    this.#nextAt = this.clock.now() + REUSE_MS;
    this.#listing = undefined;
  }
}

/** Data without a manifest count too: they show that a cluster has run. */
async function listIds({ target, cluster }: { target: string; cluster: string }): Promise<string[]> {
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
/** With any other variable, the target may have credentials of its own, which the usual keys would override. */
const CONNECTION_VARIABLE = /proxy$|^AWS_(CA_BUNDLE|ENDPOINT_URL(_S3)?|(DEFAULT_)?REGION)$/i;
const KEYS = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];

/**
 * The witness may need other keys or another proxy than the target, and the SDK reads both from the environment. So a variable such as
 * `BACKUP_AWS_ACCESS_KEY_ID` stands in for the usual one, until the result is disposed of.
 */
export function useTargetVariables(env: NodeJS.ProcessEnv): Disposable {
  const given = Object.entries(env).flatMap(([name, value]) => {
    // Node reads its extra CAs only at its start. A bundle has the same effect on S3.
    const isBundle = name === "BACKUP_NODE_EXTRA_CA_CERTS" && env["BACKUP_AWS_CA_BUNDLE"] === undefined;
    const usual = isBundle ? "AWS_CA_BUNDLE" : TARGET_VARIABLE.exec(name)?.[1];
    return usual === undefined ? [] : [[usual, value] as const];
  });
  const hidden = given.every(([name]) => CONNECTION_VARIABLE.test(name)) ? [] : KEYS;
  const wanted = new Map([...hidden.map((name) => [name, undefined] as const), ...given]);
  const before = new Map([...wanted.keys()].map((name) => [name, env[name]]));
  const set = (values: typeof before): void => {
    for (const [name, value] of values)
      if (value === undefined) delete env[name];
      else env[name] = value;
  };
  set(wanted);
  return { [Symbol.dispose]: () => set(before) };
}
