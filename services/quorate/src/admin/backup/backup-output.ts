import {
  chainLinksById,
  unusableBackupIds,
  type BackupLink,
  type BackupRepository,
  type Manifest,
} from "@quorate/backup";
import type { AgentStatus, BackupSummary } from "@quorate/backup-agent";
import { hexId } from "@quorate/base";
import { durationText, sizeText } from "@quorate/inspection";
import { jsonLine, table, type JsonObject } from "../../output/output-format";
import { isoTimeWithoutMs } from "../../terminal/time-text";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;

/** Writes the output of `quorate backup list`, newest backup last. */
export function renderBackups(
  contents: Pick<Awaited<ReturnType<BackupRepository["list"]>>, "histories" | "problems">,
  now: number,
  isJson: boolean,
): Uint8Array {
  const { histories } = contents;
  const unusableIds = unusableBackupIds(contents);
  const rows = histories.flatMap(({ id, ownBackups }) =>
    ownBackups.map((manifest) => ({ manifest, history: id })),
  );
  const chainLinks = chainLinksById(
    rows.map(({ manifest }) => manifest).filter(({ id }) => !unusableIds.has(id)),
  );
  if (isJson)
    return jsonLine(
      rows.map(({ manifest, history }) => ({
        ...backupJson(manifest, chainLinks.get(manifest.id)),
        history,
      })),
    );
  const hasSeveralHistories = histories.length > 1;
  return table(
    [
      "ID",
      "KIND",
      "REVISION",
      "TIME",
      "AGE",
      "SIZE",
      "KEYS",
      "CHAIN",
      "ENCRYPTED",
      ...(hasSeveralHistories ? ["HISTORY"] : []),
    ],
    rows.map(({ manifest, history }) => [
      manifest.id,
      manifest.kind,
      String(manifest.revision),
      isoTimeWithoutMs(manifest.createdAt),
      ageText(now - manifest.createdAt),
      sizeText(manifest.data.bytes),
      manifest.kind === "full" ? String(manifest.keys) : "-",
      String(chainLinks.get(manifest.id)?.length ?? "broken"),
      manifest.encryption === undefined ? "no" : manifest.encryption.keyId,
      ...(hasSeveralHistories ? [history] : []),
    ]),
  );
}

export function renderStatus(status: AgentStatus, now: number, isJson: boolean): Uint8Array {
  if (isJson) return jsonLine(JSON.parse(JSON.stringify(status)) as JsonObject);
  const { active, standby, target, running, late, lastSuccessAt, lastFailure, last, next, lagMs } = status;
  const { unconfirmed, lastVerification, histories, unusable } = status;
  const formatTime = (timeMs: number | undefined): string =>
    timeMs === undefined ? "never" : `${isoTimeWithoutMs(timeMs)} (${ageText(now - timeMs)})`;
  return table(
    ["FIELD", "VALUE"],
    [
      ["active agent", `${active.name} ${active.id} since ${isoTimeWithoutMs(active.startedAt)}`],
      ["standby", standby.map(({ name, id }) => `${name} ${id}`).join(", ") || "none"],
      ["target", target],
      ["running", running ?? "nothing"],
      ["late", late ? "yes" : "no"],
      ...(lagMs === undefined
        ? []
        : [
            [
              "not backed up",
              lagMs === 0 ? "nothing" : `the writes of the last ${durationText(lagMs / 1000)}`,
            ],
          ]),
      ...(unconfirmed === undefined ? [] : [["unconfirmed", unconfirmed]]),
      ["last success", formatTime(lastSuccessAt)],
      ["last backup", last === undefined ? "none" : summaryText(last)],
      [
        "last failure",
        lastFailure === undefined ? "none" : `${isoTimeWithoutMs(lastFailure.at)}: ${lastFailure.reason}`,
      ],
      ...(lastVerification === undefined
        ? []
        : [
            [
              "last verification",
              `${formatTime(lastVerification.at)}, ${lastVerification.hasPassed ? "passed" : "failed"}`,
            ],
          ]),
      ...(histories === undefined ? [] : [["history", histories.own]]),
      ...(histories?.foreign.length ? [["other clusters in the target", histories.foreign.join(", ")]] : []),
      ...(unusable === undefined
        ? []
        : [["unusable backups", `${unusable.count}, the newest is ${unusable.newest}`]]),
      ["next full", formatTime(next.full)],
      ["next incremental", status.continuous ? "continuous" : formatTime(next.incremental)],
      ["next verification", formatTime(next.verify)],
    ],
  );
}

export function summaryText({ id, bytes, revision }: BackupSummary): string {
  return `${id}, revision ${revision}, ${sizeText(bytes)}`;
}

function backupJson(manifest: Manifest, chainLink: BackupLink<Manifest> | undefined): JsonObject {
  const { id, kind, parent, revision, createdAt, data, keys, encryption, clusterId, hashKv } = manifest;
  return {
    id,
    kind,
    revision,
    createdAt,
    keys,
    parent: parent?.id,
    clusterId: hexId(clusterId),
    bytes: data.bytes,
    sha256: data.sha256,
    chain: chainLink?.length ?? null,
    encryptionKeyId: encryption?.keyId,
    hashKv: hashKv?.hash,
    pieces: manifest.stream?.pieces,
  };
}

function ageText(ageMs: number): string {
  const text = roundedDuration(Math.abs(ageMs));
  return ageMs < 0 ? `in ${text}` : `${text} ago`;
}

function roundedDuration(ms: number): string {
  if (ms < MINUTE_MS) return `${Math.round(ms / 1000)} s`;
  if (ms < HOUR_MS) return `${Math.round(ms / MINUTE_MS)} min`;
  if (ms < 2 * DAY_MS) return `${Math.round(ms / HOUR_MS)} h`;
  return `${Math.round(ms / DAY_MS)} d`;
}
