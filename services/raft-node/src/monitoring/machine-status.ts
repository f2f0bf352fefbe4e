import {
  COMPACTION_SETTING,
  HEALING_SETTING,
  NO_COMPACTION,
  sizeText,
  type MachineFacts,
  type MemoryFacts,
} from "@quorate/inspection";
import { processMemory, residentBytes } from "@quorate/memory";
import type { ThreadMeters } from "../meters/thread-meters";
import type { NodeOptions } from "../options";

export function collectMachineStatus(
  options: NodeOptions,
  meters: ThreadMeters,
  disk: MachineFacts["disk"],
): Pick<MachineFacts, "time" | "memoryBytes" | "memory" | "disk" | "syncMs" | "settings"> {
  const { quotaBytes, electionTimeoutMs, autoCompaction, alarmClear } = options;
  return {
    time: Date.now(),
    memoryBytes: residentBytes(),
    memory: collectMemoryStatus(),
    disk,
    syncMs: meters.recentSyncMs,
    settings: {
      quota: Number.isFinite(quotaBytes) ? sizeText(quotaBytes) : "no limit",
      "election timeout": `${electionTimeoutMs} ms`,
      [COMPACTION_SETTING]: describeRetention(autoCompaction),
      "clearing of alarms": alarmClear,
      [HEALING_SETTING]: options.autoHeal ? "on" : "off",
    },
  };
}

function collectMemoryStatus(): MemoryFacts | undefined {
  const memory = processMemory();
  if (memory === undefined) return undefined;
  const { bytes, availableBytes } = memory.budget.limit;
  return {
    limitBytes: bytes,
    availableBytes,
    uses: { ...memory.usageBreakdown() },
    wasShort: memory.wasRecentlyUnderPressure,
  };
}

function describeRetention(compaction: NodeOptions["autoCompaction"]): string {
  if (compaction === undefined) return NO_COMPACTION;
  if (compaction.mode === "space") return `what fits, and ${compaction.keptMs / 1000} s at least`;
  return compaction.mode === "periodic"
    ? `${compaction.periodMs / 1000} s`
    : `${compaction.revisions} revisions`;
}
