/**
 * The operator's commands, made of the product's own parts. Only the flags, the output and the restore into
 * RocksDB are left out.
 */
import {
  BackupRepository,
  isExpectedBackupError,
  planFromTarget,
  readChain,
  readWithFallback,
  rememberedBackupsAt,
  type BackupKey,
  type ListedTarget,
  type RememberedBackup,
  type RestorePlan,
  type RestoreRequest,
} from "@quorate/backup";
import type { AgentStatus } from "@quorate/backup-agent";
import type { Clock } from "@quorate/base";
import { AccessChoiceError, chooseAccess, type AccessSide } from "@quorate/restore";
import { checkInitialPlan } from "../../../services/raft-node/src/startup/restore/later-backups";
import { CLUSTER } from "./members";
import type { SiteView } from "./participants";
import { replay, toTrueAccess } from "./rows";
import type { Target } from "./target";
import type { Data } from "./truth";
import type { World } from "./world";

export interface Restored extends Data {
  readonly plan: RestorePlan;
}

/** With an error, the command exits with 1. */
export type Outcome = Restored | Error;

/** What the operator has at hand. */
export interface Means {
  readonly target: Target;
  readonly key: BackupKey | undefined;
  /** The site on whose first member the commands run. */
  readonly site?: SiteView | undefined;
  /** Of the agent of that site, if the commands ask it. */
  readonly status?: AgentStatus | undefined;
}

/** No time passes during a command, so a backup that is being written stays unfinished. */
const NO_WAIT: Clock = {
  now: () => 0,
  setTimer: (_, task) => {
    queueMicrotask(task);
    return { cancel: () => undefined };
  },
};

/**
 * Most of a command's time goes into its listing. So the commands of one moment share one, which has all
 * marks.
 */
class ListedOnce extends BackupRepository {
  #listing: Promise<ListedTarget> | undefined;

  override list(): Promise<ListedTarget> {
    return (this.#listing ??= super.list());
  }
}

/** Runs commands at one moment. */
export class Operator {
  readonly #remembered: readonly RememberedBackup[];

  constructor(
    readonly world: World,
    readonly means: Means = world,
    readonly repository: BackupRepository = new ListedOnce(
      { cluster: CLUSTER, key: means.key },
      { store: means.target },
    ),
  ) {
    this.#remembered = rememberedBackupsAt(world.address, means.site?.knownBackups ?? [], means.status);
  }

  /** The same target and key, on another machine. */
  at(site: SiteView, status?: AgentStatus): Operator {
    const { target, key } = this.means;
    return new Operator(this.world, { target, key, site, status }, this.repository);
  }

  /** Its commands list the target themselves, and so keep only the marks that they need. */
  listingAnew(): Operator {
    const { world, means } = this;
    return new Operator(
      world,
      means,
      new BackupRepository({ cluster: CLUSTER, key: means.key }, { store: means.target }),
    );
  }

  /** `quorate restore`. */
  restore(wish: RestoreRequest, usersFrom?: AccessSide): Promise<Outcome> {
    return this.#run(wish, usersFrom).catch((error: unknown) => {
      if (isExpectedBackupError(error) || error instanceof AccessChoiceError) return error;
      throw error;
    });
  }

  /** The start of an empty member with `--initial-backup`. */
  async startWith(backup: string): Promise<Outcome> {
    const outcome = await this.restore({ target: { backup } });
    if (outcome instanceof Error) return outcome;
    const verdict = await checkInitialPlan(outcome.plan, this.repository, undefined, NO_WAIT);
    return verdict === "allowed" ? outcome : new Error("the member refuses to start");
  }

  async #run(wish: RestoreRequest, usersFrom: AccessSide | undefined): Promise<Restored> {
    const { repository, world } = this;
    const work = async (plan: RestorePlan): Promise<Restored> => {
      const { point } = plan;
      const chosen = await chooseAccess(repository, wish, plan, usersFrom);
      const state = { backups: readChain(repository, point), revision: point.revision };
      const { last, access } = await replay(state, world.writes);
      return { plan, last, access: chosen === undefined ? access : toTrueAccess(chosen) };
    };
    const judged = await planFromTarget(repository, wish, this.#remembered, NO_WAIT);
    return await readWithFallback(judged, this.#remembered, work, () =>
      world.count("a restore reads a rotten backup"),
    );
  }
}

/** The values of `--users-from` that a refusal offers. */
export function sidesIn(outcome: Outcome): AccessSide[] {
  return outcome instanceof AccessChoiceError ? outcome.choices.map(({ side }) => side) : [];
}

export function describe(outcome: Outcome): string {
  if (outcome instanceof Error) return `is refused (${outcome.message})`;
  const { last, access, plan } = outcome;
  return `gives revision ${last.revision} of ${plan.history.id} with users ${access.users} and quota ${access.quota}, from ${plan.point.id}`;
}
