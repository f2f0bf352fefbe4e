import { assertNever, hexId, parseHexId, decodeUtf8, utf8 } from "@quorate/base";
import { changeConfiguration, type ConfigurationChange } from "../src/configuration/change";
import type { Configuration, Entry, MemberId } from "../src/types";

/**
 * The data of configuration entries in specs, for example "replace 1 4". An empty text ends a joint
 * configuration. In production the shell defines this format. " @o2" at the end names a new object of the
 * witness.
 */
export function configurationData(change: ConfigurationChange, witnessKey?: string): Uint8Array {
  return utf8(describeChange(change) + (witnessKey === undefined ? "" : ` @${witnessKey}`));
}

export function parseChange(data: Uint8Array): ConfigurationChange {
  if (data.length === 0) return { kind: "leave-joint" };
  const [kind, ...ids] = decodeUtf8(data).split(" @")[0]!.split(" ");
  const [member, by] = ids.map((id) => parseHexId(id) as MemberId);
  if (kind === "switch") return { kind, voters: ids.map((id) => parseHexId(id) as MemberId) };
  if (kind === "replace") return { kind, member: member!, by: by! };
  return { kind: kind as "add-voter", member: member! };
}

/** Applies the configuration entries among `entries`. A change that is not allowed changes nothing. */
export function configurationAfter(configuration: Configuration, entries: readonly Entry[]): Configuration {
  let result = configuration;
  for (const { type, data } of entries) {
    if (type !== "configuration") continue;
    const [, witnessKey] = decodeUtf8(data).split(" @");
    const change = changeConfiguration(
      result,
      data.length === 0 ? leaveJointChange(result) : parseChange(data),
      witnessKey,
    );
    if (change.ok) result = change.configuration;
  }
  return result;
}

/**
 * Returns the change that leaves a joint configuration. Specs store nothing beside the configuration. So an
 * exchange of one voter counts as a replacement, and any other as a switch.
 */
function leaveJointChange({ incoming, outgoing }: Configuration): ConfigurationChange {
  const demoted = outgoing.filter((id) => !incoming.includes(id));
  return {
    kind: "leave-joint",
    staying: demoted.length === 1 && incoming.length === outgoing.length ? [] : demoted,
  };
}

export function describeChange(change: ConfigurationChange): string {
  switch (change.kind) {
    case "leave-joint":
      return change.kind;
    case "switch":
      return [change.kind, ...change.voters.map(hexId)].join(" ");
    case "replace":
      return `${change.kind} ${hexId(change.member)} ${hexId(change.by)}`;
    case "add-learner":
    case "add-voter":
    case "promote":
    case "remove":
      return `${change.kind} ${hexId(change.member)}`;
    default:
      return assertNever(change);
  }
}
