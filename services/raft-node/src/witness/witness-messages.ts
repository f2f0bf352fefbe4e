import { isSameCluster, type ClusterIdentity } from "@quorate/lineage";
import type { MemberId } from "@quorate/raft";
import { ID } from "@quorate/storage";
import type { Subscription, Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import * as z from "zod";
import { requestOnBootstrapSubject, serveBootstrapSubject } from "../messages/bootstrap-subject";

const WITNESS_QUERY = z.discriminatedUnion("kind", [
  /**
   * Asks a voter to compete in claiming a test object, to check that the store lets only one claim win.
   * `halves` has one id for each claim that the voter should attempt. If it is empty, the voter only checks
   * that the object exists.
   */
  z.object({ kind: z.literal("witness-race"), object: z.string(), halves: z.array(ID).readonly() }),
  /** Tells the leader that a voter is about to stop. */
  z.object({ kind: z.literal("witness-stop"), member: ID.transform((id) => id as MemberId) }),
  /**
   * Tells another voter why the sender can't claim this witness object. The message is repeated while the
   * fault lasts.
   */
  z.object({ kind: z.literal("witness-fault"), object: z.string(), why: z.string() }),
]);
const WITNESS_QUERY_ENVELOPE = z.object({
  cluster: z.object({ clusterId: ID, mark: z.number().optional() }),
  question: WITNESS_QUERY,
});

const WITNESS_RESPONSE = z.object({
  /** The result of a "witness-race": whether the test object was missing, and which claims won. */
  contest: z.object({ isMissing: z.boolean(), winners: z.array(ID).readonly() }).optional(),
  failure: z.string().optional(),
  /** The response to "witness-stop": whether the other voters can continue without the stopping voter. */
  mayStop: z.boolean().optional(),
});

export type WitnessQuery = z.infer<typeof WITNESS_QUERY>;
export type WitnessResponse = z.infer<typeof WITNESS_RESPONSE>;

/**
 * Carries queries about the witness between members, as JSON. It uses the NATS subject that members also use
 * to bootstrap a cluster, because only members may publish there.
 */
export class WitnessMessages {
  #subscription: Subscription | undefined;

  constructor(
    private readonly options: { readonly memberId: MemberId; readonly cluster: ClusterIdentity },
    private readonly dependencies: {
      readonly transport: Transport;
      readonly subjects: Subjects;
      /** Answers a query of another member. Never rejects. */
      readonly respond: (query: WitnessQuery) => Promise<WitnessResponse>;
    },
  ) {}

  open(): void {
    const { memberId, cluster } = this.options;
    this.#subscription = serveBootstrapSubject(
      this.dependencies,
      memberId,
      ["witness", WITNESS_QUERY_ENVELOPE],
      (envelope, reply) => {
        if (isSameCluster(envelope.cluster, cluster))
          void this.dependencies.respond(envelope.question).then(reply);
      },
    );
  }

  close(): void {
    this.#subscription?.unsubscribe();
  }

  /**
   * Sends a query to a member.
   *
   * @returns Its response, or `undefined` if none comes in time.
   */
  async query(member: MemberId, query: WitnessQuery, withinMs: number): Promise<WitnessResponse | undefined> {
    const { memberId, cluster } = this.options;
    if (member === memberId) return await this.dependencies.respond(query);
    return await requestOnBootstrapSubject(
      this.dependencies,
      member,
      { cluster, question: query },
      WITNESS_RESPONSE,
      withinMs,
    );
  }
}
