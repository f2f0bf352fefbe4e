import { decodeMessage, etcdserverpb, wireId, quorate, unsignedId, type ApiService } from "@quorate/protocol";
import type { CallOptions } from "../calls/pending-call";
import { requireId } from "../values/whole-number";
import { responseHeader, memberList, type Member, type ResponseHeader } from "../values/results";
import { BOOLEAN, CallDeclaration, ID, option, required, STRING, type OptionsOf } from "../calls/options";

/** The result of a membership change. */
export interface MembershipChange {
  /** The response header. Its revision is always 0. */
  readonly header: ResponseHeader;
  /** All members after the change. */
  readonly members: readonly Member[];
}

export interface MemberAddition extends MembershipChange {
  /** The member that was added. */
  readonly member: Member;
}

const URL_LIST_OPTION = option<readonly string[]>(
  "a list of URLs",
  (value) => Array.isArray(value) && value.every(STRING.accepts),
);

export const NEW_MEMBER_FIELDS = {
  /**
   * URLs like `http://HOST:PORT`, which must differ from the URLs of other members. The URLs are only shown
   * in member lists: nothing connects to them.
   */
  peerUrls: required(URL_LIST_OPTION),
  /**
   * Adds the member as a learner, which has no vote until it is promoted. This keeps the quorum from growing
   * before the member has caught up.
   */
  isLearner: BOOLEAN,
};
export type NewMember = OptionsOf<typeof NEW_MEMBER_FIELDS>;

export const SITE_FIELDS = {
  /**
   * The name of the site that takes over. Separate several sites by commas. A failover needs the name only if
   * the standbys of more than one site respond.
   */
  site: STRING,
  /** Changes nothing, and only reports what would be done. */
  dryRun: BOOLEAN,
  /**
   * For a failover: the member whose data the cluster is expected to continue with, as reported by a dry run.
   * The failover is refused if it would use another member's data.
   */
  source: STRING,
};
/** The site whose standbys become the voters. */
export type SiteChoice = OptionsOf<typeof SITE_FIELDS>;

/**
 * Validates the argument of `add`. The other fields of a `Member` are accepted too, so that a caller can pass
 * a `Member` object unchanged.
 */
const NEW_MEMBER_DECLARATION = new CallDeclaration("a new member", {
  ...NEW_MEMBER_FIELDS,
  id: ID,
  name: STRING,
  clientUrls: URL_LIST_OPTION,
});
const SITE_CHOICE_DECLARATION = new CallDeclaration("a site", SITE_FIELDS);

/** A site switchover or failover that has started. It finishes by itself. */
export interface SiteMove {
  /** The name of the site that takes over. */
  readonly site: string;
  /** The names of the running members that will vote. */
  readonly voters: readonly string[];
  /** Messages for the operator: what happens, and what may be lost. */
  readonly notes: readonly string[];
  /** The cluster id after the switchover or failover. A dry run reports the current id. */
  readonly clusterId: bigint;
  /**
   * The member whose data a failover continues with. Empty for a switchover, and for a dry run while the
   * cluster is available.
   */
  readonly source: string;
}

/** Sends one request to a method of the API, without retries. */
export type SendOnce = <T>(
  endpoint: { readonly service: ApiService; readonly method: string },
  request: Uint8Array,
  options: CallOptions,
  decode: (payload: Uint8Array) => T,
) => Promise<T>;

/**
 * Changes the cluster's members and its leader. Changes aren't retried, and the cluster makes only one change
 * at a time.
 */
export class ClusterMembership {
  readonly #send: SendOnce;

  constructor(dependencies: { readonly ask: SendOnce }) {
    this.#send = dependencies.ask;
  }

  /** Adds a member. Start it afterwards with the returned id and an empty data directory. */
  async add(member: NewMember, options: CallOptions = {}): Promise<MemberAddition> {
    const { peerUrls, isLearner = false } = NEW_MEMBER_DECLARATION.check(member);
    const { MemberAddRequest, MemberAddResponse } = etcdserverpb;
    const request = MemberAddRequest.encode({ peerURLs: [...peerUrls], isLearner }).finish();
    return this.#send({ service: "cluster", method: "memberadd" }, request, options, (payload) => {
      const response = decodeMessage("MemberAddResponse", MemberAddResponse, payload);
      const [addedMember] = memberList({ members: response.member ? [response.member] : [] });
      return { ...toMembershipChange(response), member: addedMember! };
    });
  }

  /** Removes a member permanently: its id can't be used again. If the member is running, it stops. */
  async remove(id: bigint, options: CallOptions = {}): Promise<MembershipChange> {
    const request = etcdserverpb.MemberRemoveRequest.encode({ ID: wireId(requireId(id)) }).finish();
    return this.#send({ service: "cluster", method: "memberremove" }, request, options, (payload) =>
      toMembershipChange(decodeMessage("MemberRemoveResponse", etcdserverpb.MemberRemoveResponse, payload)),
    );
  }

  /** Makes a learner a voter. Refused until the learner has caught up. */
  async promote(id: bigint, options: CallOptions = {}): Promise<MembershipChange> {
    const request = etcdserverpb.MemberPromoteRequest.encode({ ID: wireId(requireId(id)) }).finish();
    return this.#send({ service: "cluster", method: "memberpromote" }, request, options, (payload) =>
      toMembershipChange(decodeMessage("MemberPromoteResponse", etcdserverpb.MemberPromoteResponse, payload)),
    );
  }

  /**
   * Changes the peer URLs of a member. The other members connect to a `quorate member` at these URLs. For a
   * separate raft-node they are only shown in lists.
   */
  async update(
    id: bigint,
    peerUrls: readonly string[],
    options: CallOptions = {},
  ): Promise<MembershipChange> {
    const { MemberUpdateRequest, MemberUpdateResponse } = etcdserverpb;
    const request = MemberUpdateRequest.encode({
      ID: wireId(requireId(id)),
      peerURLs: [...peerUrls],
    }).finish();
    return this.#send({ service: "cluster", method: "memberupdate" }, request, options, (payload) =>
      toMembershipChange(decodeMessage("MemberUpdateResponse", MemberUpdateResponse, payload)),
    );
  }

  /** Transfers the leadership to a voter. Resolves when that voter is the leader. */
  async moveLeader(id: bigint, options: CallOptions = {}): Promise<void> {
    const request = etcdserverpb.MoveLeaderRequest.encode({ targetID: wireId(requireId(id)) }).finish();
    return this.#send({ service: "maintenance", method: "moveleader" }, request, options, () => undefined);
  }

  /**
   * Switches over to a standby site while both sites are up: the standby members become the voters. No write
   * is lost.
   */
  async switchSite(choice: SiteChoice, options: CallOptions = {}): Promise<SiteMove> {
    return this.#sendSiteRequest("siteswitch", choice, options);
  }

  /** Fails over to a site of standbys after quorum loss. Writes that have not reached this site are lost. */
  async failOver(choice: SiteChoice, options: CallOptions = {}): Promise<SiteMove> {
    return this.#sendSiteRequest("sitefailover", choice, options);
  }

  /**
   * Sets or moves the witness, which is an external store that breaks ties between two halves of the voters.
   * The members first test the store, which takes some seconds with S3.
   *
   * @param address `s3://BUCKET/PREFIX` or `file:///DIRECTORY`, as the members reach it.
   */
  async setWitness(address: string, options: CallOptions = {}): Promise<void> {
    const request = quorate.api.v1.SetWitnessRequest.encode({ address }).finish();
    return this.#send({ service: "cluster", method: "witnessset" }, request, options, () => undefined);
  }

  /** Removes the witness. Afterwards the cluster needs a majority again. */
  async removeWitness(options: CallOptions = {}): Promise<void> {
    const request = quorate.api.v1.RemoveWitnessRequest.encode({}).finish();
    return this.#send({ service: "cluster", method: "witnessremove" }, request, options, () => undefined);
  }

  #sendSiteRequest(method: string, choice: SiteChoice, options: CallOptions): Promise<SiteMove> {
    SITE_CHOICE_DECLARATION.check(choice);
    const { SiteRequest, SiteResponse } = quorate.api.v1;
    const request = SiteRequest.encode({
      site: choice.site ?? "",
      dryRun: choice.dryRun ?? false,
      source: choice.source ?? "",
    }).finish();
    return this.#send({ service: "cluster", method }, request, options, (payload) => {
      const { site, voters, notes, clusterId, source } = decodeMessage("SiteResponse", SiteResponse, payload);
      return { site, voters, notes, source, clusterId: unsignedId(clusterId) };
    });
  }
}

function toMembershipChange(
  response: Pick<etcdserverpb.MemberListResponse.$Properties, "header" | "members">,
): MembershipChange {
  return { header: responseHeader(response), members: memberList(response) };
}
