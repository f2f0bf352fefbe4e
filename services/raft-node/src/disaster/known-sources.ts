/**
 * What a member remembers for `quorate recover`: where its backups are, and which files open them and the
 * witness.
 *
 * On the day of a disaster the backup agent may be down, on another machine, or unknown to the operator. But
 * it reports to every member each second, so each member keeps those reports on its disk. They hold paths,
 * and never a secret.
 *
 * The file also names some backups of each target, so that an agent can tell a target that has lost them from
 * a new one.
 */
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import {
  KNOWN_TARGET_SCHEMA,
  parseBackupMemoryQuery,
  S3_FILES_SCHEMA,
  type KnownTarget,
  type S3Files,
} from "@quorate/backup";
import type { Clock } from "@quorate/base";
import { replaceFileAsync } from "@quorate/files";
import { SOURCES_FILE } from "@quorate/member-directory";
import { parseStoredJson, readJsonFile, formatStoredJson } from "@quorate/storage";
import * as z from "zod";

/** The format number of `sources.json`, the file in which a member records where its backups are. */
export const SOURCES_FORMAT = 1;
/**
 * The maximum number of backup targets in the file. Without a limit the list could grow for ever: an agent
 * that has no confirmed backup yet adds its entry without replacing any other.
 */
const BACKUP_TARGETS_MAX = 8;
/**
 * The maximum number of entries in `seen`, the list of targets known to have had backups. Each agent and each
 * `backup now --target` adds an entry. The least recently reported entries are dropped.
 */
const SEEN_TARGETS_MAX = 24;
/**
 * The minimum time between saves of the file if only the backed-up revision has changed, as it does each
 * second. A new backup target is saved at once.
 */
const REVISION_SAVE_INTERVAL_MS = 5000;
const BOUNDED_STRING = z.string().max(4096);

const KNOWN_BACKUPS = z.object({
  /** The agent's name. Agents on different machines may each have a directory of the same path. */
  agent: BOUNDED_STRING,
  /** Where the backups are stored: a directory or an S3 address. */
  target: BOUNDED_STRING,
  /** The cluster name under which the backups are stored. */
  cluster: BOUNDED_STRING,
  encryptionKeyFile: BOUNDED_STRING.optional(),
  /** The paths of the files that the agent uses to access S3. */
  s3Files: S3_FILES_SCHEMA.optional(),
  /** The last revision that is known to be backed up in this target. */
  revision: z.int().optional(),
  /**
   * The id of the backup history (the series of backups of one cluster) that has this revision. Another
   * history in the target may have higher revisions.
   */
  history: BOUNDED_STRING.optional(),
});
const SOURCES_JSON = {
  format: SOURCES_FORMAT,
  schema: z.object({
    backups: z.array(KNOWN_BACKUPS).readonly(),
    /** The targets in which a process has seen backups, the newest first. */
    seen: z
      .array(KNOWN_TARGET_SCHEMA.extend({ cluster: BOUNDED_STRING }))
      .readonly()
      .optional(),
    /** The paths of the credential files with which the member accesses the witness. */
    witnessFiles: S3_FILES_SCHEMA.optional(),
  }),
};

/** The schema of those fields of a backup agent's status report that `sources.json` needs. */
const AGENT_REPORT = {
  format: 1,
  schema: KNOWN_BACKUPS.pick({ encryptionKeyFile: true, s3Files: true }).extend({
    /** The backup agent that is currently active. */
    active: z.object({ name: BOUNDED_STRING }),
    targetAddress: BOUNDED_STRING,
    /**
     * The age of the oldest write that isn't backed up yet. Missing until a member has responded to the
     * agent.
     */
    lagMs: z.number().optional(),
    /**
     * Why the agent can't confirm that the backups contain the cluster's writes. Missing if it has confirmed
     * that.
     */
    unconfirmed: z.string().optional(),
    /** The newest backup. */
    last: z.object({ revision: z.int() }).optional(),
    /** `own` is the id of this cluster's backup history (its series of backups in the target). */
    histories: z.object({ own: BOUNDED_STRING }).optional(),
  }),
};

export type KnownBackups = Readonly<z.infer<typeof KNOWN_BACKUPS>>;
export type KnownSources = Readonly<z.infer<typeof SOURCES_JSON.schema>>;
type AgentReport = z.infer<typeof AGENT_REPORT.schema>;

/** @throws The file is unreadable, corrupt, or of a newer build. */
export function readSources(directory: string): KnownSources {
  // eslint-disable-next-line quorate/no-blocking-calls -- at the start, or in a command
  return readJsonFile(join(directory, SOURCES_FILE), SOURCES_JSON) ?? { backups: [] };
}

/**
 * Returns the list of known backups, updated with an agent's report, the newest first.
 *
 * Another entry is dropped only once the reporting agent has a confirmed backup with at least that entry's
 * revision. This matters after a disaster: a new agent may start beside a surviving member with stale data.
 * That agent must not hide the backups that hold the missing writes.
 */
export function withAgentReport(
  knownBackups: readonly KnownBackups[],
  cluster: string,
  report: AgentReport,
): KnownBackups[] {
  const { active, targetAddress: target, encryptionKeyFile, s3Files, last, lagMs, unconfirmed } = report;
  const isConfirmed = last !== undefined && lagMs !== undefined && unconfirmed === undefined;
  const previousEntry = knownBackups.find(
    (backups) => backups.agent === active.name && backups.target === target,
  );
  const revision = isConfirmed ? last.revision : Math.max(previousEntry?.revision ?? 0, last?.revision ?? 0);
  const backupHistoryId = revision === last?.revision ? report.histories?.own : previousEntry?.history;
  const otherEntries = knownBackups.filter(
    (backups) => backups !== previousEntry && !(isConfirmed && (backups.revision ?? 0) <= revision),
  );
  const newEntry = {
    agent: active.name,
    target,
    cluster,
    ...(revision > 0 && { revision }),
    ...(backupHistoryId && { history: backupHistoryId }),
    ...(encryptionKeyFile && { encryptionKeyFile }),
    ...(s3Files && { s3Files }),
  };
  return [newEntry, ...otherEntries].slice(0, BACKUP_TARGETS_MAX);
}

/** Keeps `sources.json` up to date, the file in which a running member records where its backups are. */
export class SourcesFile implements AsyncDisposable {
  #sources: KnownSources;
  #savedSources: KnownSources;
  #savedAt = -Infinity;
  #pendingSave: Promise<void> | undefined;

  /** @param witnessFiles The credential files with which this process opens a witness. */
  constructor(
    private readonly options: { readonly directory: string; readonly cluster: string },
    witnessFiles: S3Files | undefined,
    private readonly clock: Clock,
  ) {
    try {
      this.#savedSources = readSources(options.directory);
    } catch {
      this.#savedSources = { backups: [] }; // the next report replaces the file
    }
    // If the data directory was copied to form a cluster of another name, the old cluster's backups don't
    // belong to the new cluster.
    const isOfThisCluster = ({ cluster }: Pick<KnownBackups, "cluster">): boolean =>
      cluster === options.cluster;
    const backups = this.#savedSources.backups.filter(isOfThisCluster);
    const seen = this.#savedSources.seen?.filter(isOfThisCluster);
    this.#sources = { backups, ...(seen && { seen }), ...(witnessFiles && { witnessFiles }) };
    this.#saveIfDue();
  }

  /**
   * Records a report of the active backup agent.
   *
   * @param json The agent's status.
   */
  recordAgentReport(json: string): void {
    try {
      const backups = withAgentReport(
        this.#sources.backups,
        this.options.cluster,
        parseStoredJson(json, AGENT_REPORT, "the report"),
      );
      this.#sources = { ...this.#sources, backups };
    } catch {
      return; // a malformed report changes nothing
    }
    this.#saveIfDue();
  }

  /**
   * Records the backup target that the query names, if any. Returns all targets that have had backups.
   *
   * @param query A backup process's request to record or list targets: a `BackupMemoryQuery` in JSON.
   */
  recordAndListTargets(query: string): KnownTarget[] {
    const { remember: targetToRecord } = parseBackupMemoryQuery(query);
    if (targetToRecord !== undefined) {
      const otherTargets = (this.#sources.seen ?? []).filter(
        ({ target, agent, host }) =>
          target !== targetToRecord.target || agent !== targetToRecord.agent || host !== targetToRecord.host,
      );
      const seen = [{ ...targetToRecord, cluster: this.options.cluster }, ...otherTargets].slice(
        0,
        SEEN_TARGETS_MAX,
      );
      this.#sources = { ...this.#sources, seen };
      this.#saveIfDue();
    }
    const { backups, seen = [] } = this.#sources;
    const backupsKnownOnlyFromReports = backups.filter(
      ({ agent, target, revision }) =>
        revision !== undefined && !seen.some((entry) => entry.agent === agent && entry.target === target),
    );
    return [
      ...seen,
      ...backupsKnownOnlyFromReports.map(({ agent, target }) => ({ agent, target, fulls: [] })),
    ];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    while (this.#pendingSave !== undefined) await this.#pendingSave;
    this.#savedAt = -Infinity;
    this.#saveIfDue();
    await Promise.resolve(this.#pendingSave);
  }

  #saveIfDue(): void {
    const sources = this.#sources;
    const now = this.clock.now();
    const selectComparedFields =
      now - this.#savedAt < REVISION_SAVE_INTERVAL_MS
        ? withoutRevisions
        : (allSources: KnownSources): unknown => allSources;
    if (
      this.#pendingSave !== undefined ||
      isDeepStrictEqual(selectComparedFields(sources), selectComparedFields(this.#savedSources))
    )
      return;
    this.#savedAt = now;
    this.#pendingSave = replaceFileAsync(
      join(this.options.directory, SOURCES_FILE),
      formatStoredJson(SOURCES_JSON, sources),
    ).then(
      () => {
        this.#savedSources = sources;
        this.#pendingSave = undefined;
        // Save changes made during the write, because a `backup now` command reports its target only once.
        this.#saveIfDue();
      },
      () => (this.#pendingSave = undefined), // the disk is full, and the next report tries again
    );
  }
}

function withoutRevisions(sources: KnownSources): unknown {
  return {
    ...sources,
    backups: sources.backups.map((backups) => ({ ...backups, revision: backups.revision !== undefined })),
  };
}
