import type { Transport } from "@quorate/transport";

/** Limits `transport` to messages between members. All other messages are neither sent nor received. */
export function peersOnly(transport: Transport): Transport {
  const isForPeers = (subject: string): boolean => subject.split(".").includes("raft");
  return {
    get status() {
      return transport.status;
    },
    onStatus: (listener) => transport.onStatus(listener),
    isDirect: (subject) => transport.isDirect(subject),
    publish: (subject, ...args) => (isForPeers(subject) ? transport.publish(subject, ...args) : true),
    subscribe: (subject, ...args) =>
      isForPeers(subject) ? transport.subscribe(subject, ...args) : { unsubscribe: () => undefined },
    openInbox: (handler) => transport.openInbox(handler),
    request: (_subject, _payload, _options, callback) => callback({ kind: "not-sent" }),
    serve: (definition) => transport.serve(definition),
    flush: () => transport.flush(),
    [Symbol.asyncDispose]: () => transport[Symbol.asyncDispose](),
  };
}
