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

export const SOURCES_FORMAT = 1;
/**
 * The maximum number of backup targets in the file. The list needs a limit, because the report of an agent
 * without a confirmed backup adds an entry and displaces none.
 */
const TARGETS_MAX = 8;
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
  target: BOUNDED_STRING,
  /** The cluster name under which the backups are stored. */
  cluster: BOUNDED_STRING,
  encryptionKeyFile: BOUNDED_STRING.optional(),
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
    witnessFiles: S3_FILES_SCHEMA.optional(),
  }),
};

/** The schema of those fields of a backup agent's status report that `sources.json` needs. */
const AGENT_REPORT = {
  format: 1,
  schema: KNOWN_BACKUPS.pick({ encryptionKeyFile: true, s3Files: true }).extend({
    active: z.object({ name: BOUNDED_STRING }),
    targetAddress: BOUNDED_STRING,
    lagMs: z.number().optional(),
    unconfirmed: z.string().optional(),
    last: z.object({ revision: z.int() }).optional(),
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
 * Returns the list of known backups, updated with an agent's report, the newest first. Other entries are
 * dropped only once this agent has a confirmed backup with at least their revision. An agent that starts
 * beside a stale surviving member has no such backup, and must not hide the backups that hold the missing
 * writes.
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
  const history = revision === last?.revision ? report.histories?.own : previousEntry?.history;
  const otherEntries = knownBackups.filter(
    (backups) => backups !== previousEntry && !(isConfirmed && (backups.revision ?? 0) <= revision),
  );
  const newEntry = {
    agent: active.name,
    target,
    cluster,
    ...(revision > 0 && { revision }),
    ...(history && { history }),
    ...(encryptionKeyFile && { encryptionKeyFile }),
    ...(s3Files && { s3Files }),
  };
  return [newEntry, ...otherEntries].slice(0, TARGETS_MAX);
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
   * Records the target that the query names, if any, and returns all targets that have had backups.
   *
   * @param query A `BackupMemoryQuery` in JSON.
   */
  recordAndListTargets(query: string): KnownTarget[] {
    const { remember } = parseBackupMemoryQuery(query);
    if (remember !== undefined) {
      const otherTargets = (this.#sources.seen ?? []).filter(
        ({ target, agent, host }) =>
          target !== remember.target || agent !== remember.agent || host !== remember.host,
      );
      const seen = [{ ...remember, cluster: this.options.cluster }, ...otherTargets].slice(
        0,
        SEEN_TARGETS_MAX,
      );
      this.#sources = { ...this.#sources, seen };
      this.#saveIfDue();
    }
    const { backups, seen = [] } = this.#sources;
    const agentOnlyBackups = backups.filter(
      ({ agent, target, revision }) =>
        revision !== undefined && !seen.some((entry) => entry.agent === agent && entry.target === target),
    );
    return [...seen, ...agentOnlyBackups.map(({ agent, target }) => ({ agent, target, fulls: [] }))];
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
        this.#saveIfDue(); // save changes made meanwhile: a command reports its target only once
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
