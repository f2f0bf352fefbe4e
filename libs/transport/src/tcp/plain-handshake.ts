import { randomBytes } from "node:crypto";
import type { Socket } from "node:net";
import { verifyProof, createProof } from "../direct/handshake";
import type { ChannelSecret } from "../direct/peer-channels";

const NONCE_BYTES = 24;
/** The maximum length of a handshake line, which contains at most an id, a nonce and a proof of the key. */
const LINE_BYTES_MAX = 256;

/**
 * Runs the dialing side of the handshake on an unencrypted connection. Both sides prove that they know the
 * same key, without revealing it.
 *
 * @returns False if the other side doesn't know the key, or doesn't speak this protocol.
 */
export async function dialPlainHandshake(socket: Socket, { id, key }: ChannelSecret): Promise<boolean> {
  const ownNonce = randomBytes(NONCE_BYTES).toString("base64url");
  socket.write(`${id} ${ownNonce}\n`);
  const [peerNonce = "", proof = ""] = (await readLine(socket)).split(" ");
  if (!verifyProof(proof, key, `accepts ${ownNonce} ${peerNonce}`)) return false;
  socket.write(`${createProof(key, `dials ${ownNonce} ${peerNonce}`)}\n`);
  return true;
}

/**
 * The accepting side of {@link dialPlainHandshake}.
 *
 * @param findKey Returns the key of an id, or `undefined` if it is unknown.
 * @returns The id, or `undefined` if the other side doesn't know its key.
 */
export async function acceptPlainHandshake(
  socket: Socket,
  findKey: (id: string) => Uint8Array | undefined,
): Promise<string | undefined> {
  const [id = "", peerNonce = ""] = (await readLine(socket)).split(" ");
  const key = findKey(id);
  if (key === undefined) return undefined;
  const ownNonce = randomBytes(NONCE_BYTES).toString("base64url");
  socket.write(`${ownNonce} ${createProof(key, `accepts ${peerNonce} ${ownNonce}`)}\n`);
  return verifyProof(await readLine(socket), key, `dials ${peerNonce} ${ownNonce}`) ? id : undefined;
}

/** Reads one line, and leaves what follows it in the socket. Returns "" if no line comes. */
function readLine(socket: Socket): Promise<string> {
  return new Promise((resolve) => {
    let partialLine = "";
    const finish = (line: string): void => {
      socket.off("readable", readAvailableBytes).off("close", onClose);
      resolve(line);
    };
    const onClose = (): void => finish("");
    const readAvailableBytes = (): void => {
      for (
        let byte = socket.read(1) as Buffer | null;
        byte !== null;
        byte = socket.read(1) as Buffer | null
      ) {
        const character = byte.toString("latin1");
        if (character === "\n") return finish(partialLine);
        partialLine += character;
        if (partialLine.length > LINE_BYTES_MAX) return finish("");
      }
    };
    socket.on("readable", readAvailableBytes).once("close", onClose);
    readAvailableBytes();
  });
}
