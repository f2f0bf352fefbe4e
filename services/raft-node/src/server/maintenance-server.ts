import { utf8, type ActorRef } from "@quorate/base";
import { tryDecode } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import type { Transport } from "@quorate/transport";
import {
  decodeMaintenanceRequest,
  decodeTimelineRequest,
  type RefusalReason,
  type Subjects,
} from "@quorate/wire";
import type { ApplierMessage } from "../messages/applier-messages";
import type { NodeView } from "../messages/raft-messages";
import { RelayServer } from "../messages/relay-server";
import { encodeResults, encodeRefusalResponse } from "../messages/node-responses";

/** The maximum number of maintenance requests in progress. Further requests are refused as overloaded. */
const REQUESTS_MAX = 256;

/**
 * Creates the server for requests that may take long: computing hashes, measuring prefixes, and waiting for a
 * physical compaction. Members also use this server to exchange their timelines of cluster events.
 */
export function createMaintenanceServer(
  memberId: MemberId,
  dependencies: {
    readonly transport: Transport;
    readonly subjects: Subjects;
    readonly applier: ActorRef<ApplierMessage>;
    readonly view: () => NodeView;
    /** Answers another member's query for this member's timeline of cluster events. Both are JSON. */
    readonly timeline: { respond(json: string): string } | undefined;
  },
): RelayServer {
  const { transport, subjects, applier, view, timeline } = dependencies;
  const options = { subject: subjects.node(memberId, "maintenance"), requestsMax: REQUESTS_MAX };
  const server = new RelayServer(options, transport, ({ payload, reply }) => {
    const timelineQuery = tryDecode(decodeTimelineRequest, payload);
    const timelineUpdate = timelineQuery === undefined ? undefined : timeline?.respond(timelineQuery);
    if (reply === undefined) return;
    if (timelineUpdate !== undefined)
      return void transport.publish(reply, encodeResults([{ ok: true, bytes: utf8(timelineUpdate) }]));
    const { term, leader } = view().raft;
    const refuse = (reason: RefusalReason): void =>
      void transport.publish(reply, encodeRefusalResponse(reason, { term, leader }));
    const request = tryDecode(decodeMaintenanceRequest, payload);
    if (request === undefined) return refuse("malformed");
    const id = server.registerRequest(reply);
    if (id === undefined) return refuse("overloaded");
    applier.tell({ kind: "maintenance", id, raftTerm: term, ...request });
  });
  return server;
}
