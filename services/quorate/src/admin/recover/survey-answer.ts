import { hexId } from "@quorate/base";
import type { FoundData, Gap, KnownMember, Survey } from "@quorate/lifecycle";

/** The answer of one folder, member or store of backups. */
export interface SurveyAnswer {
  readonly copy?: FoundData;
  readonly gap?: Gap;
  readonly members?: readonly KnownMember[];
  readonly joint?: Survey["joint"];
  readonly witnessObjects?: Survey["witnessObjects"];
  readonly isRunning?: boolean;
  readonly hasLeader?: boolean;
  /** The name of the cluster. Only stopped data tell it. */
  readonly cluster?: string;
}

/** A member that has never started has no name yet. */
export function named(member: KnownMember): KnownMember {
  return { ...member, name: member.name || hexId(member.id) };
}
