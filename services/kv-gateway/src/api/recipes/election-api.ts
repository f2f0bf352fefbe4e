import { EMPTY_BYTES, type Clock } from "@quorate/base";
import { contenderKeys, FIRST_CONTENDER, proclaimPlan, type Contender } from "@quorate/client/internal";
import type { LeaseId } from "@quorate/lease";
import { saturatingNumber, signedId, v3electionpb, wireId } from "@quorate/protocol";
import type { ApiMethod } from "../../call/api-method";
import type { StreamMethod } from "../../call/stream-method";
import type { WatchApi } from "../watch/watch-api";
import { contend, queueEntryId, withdraw, type ContendDependencies } from "./contend";
import { LeaderObservation } from "./leader-observation";
import type { RecipeCalls } from "./recipe-calls";
import { RecipeError, ensureLease } from "./recipe-store";
import { wireHeader, wireKeyValue } from "./wire-messages";

export interface ElectionApiDependencies extends ContendDependencies {
  readonly calls: RecipeCalls;
  readonly watch: WatchApi;
  readonly clock: Clock;
}

const {
  CampaignRequest,
  CampaignResponse,
  LeaderRequest,
  LeaderResponse,
  ProclaimRequest,
  ProclaimResponse,
  ResignRequest,
  ResignResponse,
} = v3electionpb;

/**
 * Implements etcd's Election service. As with a lock, the elected client can lose its leadership without
 * noticing.
 */
export class ElectionApi {
  readonly campaign: ApiMethod;
  readonly proclaim: ApiMethod;
  readonly leader: ApiMethod;
  readonly resign: ApiMethod;
  readonly observe: StreamMethod;

  constructor(dependencies: ElectionApiDependencies) {
    const { calls, store } = dependencies;
    this.campaign = calls.method(
      "CampaignRequest",
      CampaignRequest,
      async (request, caller) => {
        const { name, value } = request;
        const lease = await ensureLease(signedId(request.lease) as LeaseId, store, caller);
        const contendRequest = {
          name,
          lease,
          value,
          overwritesValue: true,
          keyLostFailure: "not-elected",
        } as const;
        const { contender, joinHeader } = await contend(contendRequest, dependencies, caller);
        const { key, createRevision } = contender;
        const leader = { name, key, rev: createRevision, lease: wireId(lease) };
        return CampaignResponse.encode({ header: wireHeader(joinHeader), leader }).finish();
      },
      queueEntryId,
    );
    this.proclaim = calls.method("ProclaimRequest", ProclaimRequest, async ({ leader, value }, caller) => {
      const contender = toContender(leader);
      // As in etcd, a leader key without a lease gets a new lease. Otherwise the proclaimed value would never
      // expire.
      const lease = await ensureLease(contender.lease as LeaseId, store, caller);
      const { header, succeeded } = await store.write(proclaimPlan({ ...contender, lease }, value), caller);
      if (!succeeded) throw RecipeError.of("not-elected");
      return ProclaimResponse.encode({ header: wireHeader(header) }).finish();
    });
    this.leader = calls.method("LeaderRequest", LeaderRequest, async ({ name }, caller) => {
      const { header, keyValues } = await store.range(contenderKeys(name), FIRST_CONTENDER, caller);
      const [leader] = keyValues;
      if (leader === undefined) throw RecipeError.of("nobody-elected");
      return LeaderResponse.encode({ header: wireHeader(header), kv: wireKeyValue(leader) }).finish();
    });
    this.resign = calls.method("ResignRequest", ResignRequest, async ({ leader }, caller) => {
      const header = await withdraw(toContender(leader), store, caller);
      return ResignResponse.encode({ header: wireHeader(header) }).finish();
    });
    this.observe = (context, sink) =>
      new LeaderObservation(context, dependencies.store, dependencies.watch, dependencies.clock, sink);
  }
}

/**
 * Converts the `LeaderKey` message of a request to a `Contender`.
 *
 * @throws {RecipeError} The request has no leader key.
 */
function toContender(leader: v3electionpb.LeaderKey.$Properties | null | undefined): Contender {
  if (leader == null) throw RecipeError.of("leader-not-provided");
  return {
    key: leader.key ?? EMPTY_BYTES,
    createRevision: saturatingNumber(leader.rev ?? 0),
    lease: signedId(leader.lease ?? 0),
  };
}
