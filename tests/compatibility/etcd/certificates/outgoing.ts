import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer, type AddressInfo } from "node:net";
import { createSecureContext, TLSSocket } from "node:tls";
import { brokerAccess } from "@quorate/transport-nats";
import { connect } from "nats";

import { endpointSettings } from "../../../../services/quorate/src/endpoints/endpoint-settings";
import { GrpcConnection } from "../../../../libs/grpc/src/client-connection";
import { dialPeer } from "../../../../libs/broker/src/peers/dial-peer";
import { createPeerDialer } from "../../../../libs/broker/src/peers/peer-tls";
import { HOST, type FileTexts } from "./setups";

/** Lets the test's own side use any key and signature. */
export const ANY_KEY = "DEFAULT:@SECLEVEL=0";

export interface ClientPaths extends FileTexts {
  readonly crl: string;
}

/**
 * Connects and sends something. `ended` aborts when the server has its verdict. Throws at once if it can't
 * use the files.
 */
type Client = (port: number, files: ClientPaths, ended: AbortSignal) => Promise<unknown>;

/** The client library, commands, services and the takeover all reach brokers with `brokerAccess`. */
export const OUTGOING = {
  "relay to a member": (port, { cert, key, ca, crl }) => {
    const tls = createPeerDialer({
      listenPeerUrls: [],
      peerCertFile: cert,
      peerKeyFile: key,
      peerTrustedCaFile: ca,
      peerCrlFile: crl,
    });
    const socket = dialPeer(`https://${HOST}:${port}`, { tls, own: { listenPeerUrls: [] } }, () =>
      socket.write("hello"),
    );
    return once(socket.resume(), "close");
  },
  "--endpoints": (port, { cert, key, ca }) => {
    const settings = endpointSettings({
      endpoints: `${HOST}:${port}`,
      cert,
      key,
      cacert: ca,
      dialTimeout: "20s",
    });
    return GrpcConnection.open(settings.addresses[0]!, settings);
  },
  "broker connection": (port, { cert, key, ca }) => {
    const natsUrl = [`tls://${HOST}:${port}`];
    const { servers, tls } = brokerAccess({
      natsUrl,
      brokerCertFile: cert,
      brokerKeyFile: key,
      brokerTrustedCaFile: ca,
    });
    return connect({ servers: [...servers], tls: tls!.options, reconnect: false });
  },
} satisfies Record<string, Client>;

/** It calls the server by its address, because no resolver knows {@link HOST}. */
const etcdctl: Client = (port, { cert, key, ca }, ended) => {
  const flags = ["--endpoints", `https://127.0.0.1:${port}`, "--cacert", ca, "--cert", cert, "--key", key];
  const env = { ...process.env, ETCDCTL_API: "3" };
  return once(
    spawn("etcdctl", [...flags, "get", "a"], { env, stdio: "ignore", signal: ended }).on(
      "error",
      () => undefined,
    ),
    "close",
  );
};

/** Returns whether the client sends anything to a server that shows this certificate. */
export async function speaksTo(
  name: keyof typeof OUTGOING | "etcd",
  files: ClientPaths,
  { cert, key }: FileTexts,
): Promise<boolean> {
  const secureContext = createSecureContext({ cert, key, ciphers: ANY_KEY });
  const ended = new AbortController();
  let hasSpoken = false;
  await using server = createServer((plain) => {
    if (name === "broker connection")
      plain.write('INFO {"version":"2.9.10","tls_required":true,"max_payload":1048576}\r\n');
    const socket = new TLSSocket(plain, { isServer: true, secureContext, ALPNProtocols: ["h2"] });
    plain.on("error", () => undefined);
    socket
      .on("error", () => undefined)
      .once("end", () => ended.abort())
      .once("close", () => ended.abort());
    socket.once("data", () => {
      hasSpoken = true;
      socket.destroy();
    });
    ended.signal.addEventListener("abort", () => socket.destroy());
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = name === "etcd" ? etcdctl : OUTGOING[name];
  // The server never answers, so every client fails in the end.
  await client((server.address() as AddressInfo).port, files, ended.signal).catch(() => undefined);
  ended.abort();
  return hasSpoken;
}
