import { utf8 } from "@quorate/base";
import type { InitialMemberResponse } from "@quorate/lifecycle";
import { ID, jsonWithIds } from "@quorate/storage";
import * as z from "zod";
import { BOOTSTRAP_AGREEMENT_SCHEMA } from "@quorate/member-directory";
import { tryParseJsonMessage } from "../messages/parse-json-message";

/**
 * The query that an initial member sends to the others during bootstrap. `asker` is the sender's id.
 * `hasBegun` is true if the sender has already agreed to bootstrap, or has data.
 */
export const BOOTSTRAP_QUERY = z.object({ asker: ID, hasBegun: z.boolean() });
/**
 * The schema of a summary of a member's data. `mark` is a nonce that distinguishes clusters with the same id.
 */
const COPY_SUMMARY = z.object({
  clusterId: ID,
  mark: z.number().optional(),
  hasLeader: z.boolean(),
  revision: z.number(),
  lastIndex: z.number(),
  appliedIndex: z.number(),
});
const BOOTSTRAP_RESPONSE = z.discriminatedUnion("state", [
  z.object({
    state: z.literal("empty"),
    directoryId: z.string(),
    /** The ids of the members in the responder's `--initial-cluster-without`. */
    without: z.array(ID).default([]),
    hasInitialBackup: z.boolean().optional(),
    /**
     * Set while the responder has not confirmed that its `--backup-target` holds no backups of an earlier
     * cluster.
     */
    awaitsTarget: z.boolean().optional(),
  }),
  BOOTSTRAP_AGREEMENT_SCHEMA.partial().extend({ state: z.literal("begun"), copy: COPY_SUMMARY.optional() }),
]);

export function encodeBootstrapResponse(response: InitialMemberResponse): Uint8Array {
  const fields =
    response.kind === "empty"
      ? {
          directoryId: response.directoryId,
          without: response.without,
          hasInitialBackup: response.hasInitialBackup,
          awaitsTarget: response.awaitsTarget,
        }
      : { ...response.agreement, copy: response.copy };
  return utf8(jsonWithIds({ state: response.kind, ...fields }));
}

/** @returns `undefined` if the response is malformed. */
export function decodeBootstrapResponse(payload: Uint8Array): InitialMemberResponse | undefined {
  const parsed = tryParseJsonMessage(payload, BOOTSTRAP_RESPONSE);
  if (parsed === undefined) return undefined;
  const { hasInitialBackup } = parsed;
  if (parsed.state === "empty") {
    const { directoryId, without, awaitsTarget } = parsed;
    return { kind: "empty", directoryId, without, hasInitialBackup, awaitsTarget };
  }
  const { clusterId, directories = new Map<bigint, string>(), copy } = parsed;
  return {
    kind: "begun",
    agreement: clusterId === undefined ? undefined : { clusterId, directories, hasInitialBackup },
    copy,
  };
}
