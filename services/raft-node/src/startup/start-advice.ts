import {
  brokerCountAdvice,
  fileSystemAdvice,
  inspectFileSystem,
  freeSpaceAdvice,
  voterCountAdvice,
  type Advice,
} from "@quorate/options";
import { hasVote } from "@quorate/quorum";
import { countIndependentBrokers, type BrokerTlsSettings } from "@quorate/transport-nats";
import type { NodeStatus } from "@quorate/wire";
import type { NodeOptions } from "../options";

const BROKER_QUERY_TIMEOUT_MS = 2000;

/**
 * Returns warnings for the operator of a member that has just started. Never throws, because no warning may
 * keep a member from serving.
 */
export async function collectStartAdvice(
  options: Pick<NodeOptions, "dataDir" | "natsUrl" | "quotaBytes" | "witness"> &
    BrokerTlsSettings & {
      readonly autoHeal?: boolean;
    },
  status: Pick<NodeStatus, "members" | "dbSizeBytes" | "witness">,
): Promise<Advice[]> {
  const voterCount = status.members.filter(hasVote).length;
  const brokerCount = await countIndependentBrokers(options.natsUrl, BROKER_QUERY_TIMEOUT_MS, options);
  const hasWitness = (options.witness ?? status.witness) !== undefined;
  const possibleAdvice = [
    voterCountAdvice(voterCount, hasWitness),
    options.autoHeal === true && !hasWitness ? healingAdvice(voterCount) : undefined,
    brokerCount === undefined ? undefined : brokerCountAdvice(voterCount, brokerCount),
    ...diskAdvice(options, status.dbSizeBytes),
  ];
  return possibleAdvice.filter((advice) => advice !== undefined);
}

/**
 * Warns that `--auto-heal` can't work with one or two voters. A member that joins knows no voters yet, and
 * gets no warning.
 */
function healingAdvice(voterCount: number): Advice | undefined {
  if (voterCount === 0 || voterCount > 2) return undefined;
  return {
    text: `--auto-heal can't replace a lost disk in a cluster of ${voterCount === 1 ? "one" : "two"}: the others would be no majority`,
    remedy: "Run three members, and keep backups.",
  };
}

function diskAdvice(
  { dataDir, quotaBytes }: Pick<NodeOptions, "dataDir" | "quotaBytes">,
  usedBytes: number,
): readonly (Advice | undefined)[] {
  try {
    const fileSystem = inspectFileSystem(dataDir);
    const fileSystemWarning = fileSystemAdvice(fileSystem.kind);
    return [
      fileSystemWarning && {
        ...fileSystemWarning,
        text: `the data directory (${dataDir}, ${fileSystem.kind}) ${fileSystemWarning.text}`,
      },
      freeSpaceAdvice(fileSystem, quotaBytes, usedBytes),
    ];
  } catch {
    return []; // this platform provides no information about the file system
  }
}
