import type { ActorRef } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import type { Transport } from "@quorate/transport";
import {
  decodeMaintenanceRequest,
  encodeNodeAnswer,
  tryDecode,
  type RefusalReason,
  type Subjects,
} from "@quorate/wire";
import type { ApplierMessage } from "../messages/applier-messages";
import type { NodeView } from "../messages/raft-messages";
import { RelayServer } from "../messages/relay-server";

/** Requests that may wait for their answer at once. Further ones are refused as overloaded. */
const REQUESTS_MAX = 256;

/** Answers requests that may take long: hashes, sizes of prefixes, and the end of a physical compaction. */
export function maintenanceServer(
  memberId: MemberId,
  dependencies: {
    readonly transport: Transport;
    readonly subjects: Subjects;
    readonly applier: ActorRef<ApplierMessage>;
    readonly view: () => NodeView;
  },
): RelayServer {
  const { transport, subjects, applier, view } = dependencies;
  const options = { subject: subjects.node(memberId, "maintenance"), requestsMax: REQUESTS_MAX };
  const server = new RelayServer(options, transport, ({ payload, reply }) => {
    if (reply === undefined) return;
    const { term, leader } = view().raft;
    const refuse = (reason: RefusalReason): void =>
      void transport.publish(reply, encodeNodeAnswer({ kind: "refused", refusal: { reason, term, leader } }));
    const request = tryDecode(decodeMaintenanceRequest, payload);
    if (request === undefined) return refuse("malformed");
    const id = server.admit(reply);
    if (id === undefined) return refuse("overloaded");
    applier.tell({ kind: "maintenance", id, raftTerm: term, ...request });
  });
  return server;
}
