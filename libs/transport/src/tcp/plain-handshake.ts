import { randomBytes } from "node:crypto";
import type { Socket } from "node:net";
import { isProof, proofOf } from "../direct/greeting";
import type { ChannelSecret } from "../direct/peer-channels";

const NONCE_BYTES = 24;
/** A line of the handshake has an id, a random text and a proof at most. */
const LINE_BYTES_MAX = 256;

/**
 * Both sides of a plain connection prove that they know the same key, without showing it. What follows isn't encrypted.
 *
 * @returns False if the other side doesn't know the key, or doesn't speak this protocol.
 */
export async function greetPlain(socket: Socket, { id, key }: ChannelSecret): Promise<boolean> {
  const own = randomBytes(NONCE_BYTES).toString("base64url");
  socket.write(`${id} ${own}\n`);
  const [other = "", proof = ""] = (await readLine(socket)).split(" ");
  if (!isProof(proof, key, `accepts ${own} ${other}`)) return false;
  socket.write(`${proofOf(key, `dials ${own} ${other}`)}\n`);
  return true;
}

/**
 * The other side of {@link greetPlain}.
 *
 * @param keyOf Returns the key of an id, or `undefined` if it is unknown.
 * @returns The id, or `undefined` if the other side doesn't know its key.
 */
export async function answerPlain(
  socket: Socket,
  keyOf: (id: string) => Uint8Array | undefined,
): Promise<string | undefined> {
  const [id = "", other = ""] = (await readLine(socket)).split(" ");
  const key = keyOf(id);
  if (key === undefined) return undefined;
  const own = randomBytes(NONCE_BYTES).toString("base64url");
  socket.write(`${own} ${proofOf(key, `accepts ${other} ${own}`)}\n`);
  return isProof(await readLine(socket), key, `dials ${other} ${own}`) ? id : undefined;
}

/** What follows the line stays in the socket. @returns "" if no line comes. */
function readLine(socket: Socket): Promise<string> {
  return new Promise((resolve) => {
    let text = "";
    const end = (line: string): void => {
      socket.off("readable", read).off("close", closed);
      resolve(line);
    };
    const closed = (): void => end("");
    const read = (): void => {
      for (
        let byte = socket.read(1) as Buffer | null;
        byte !== null;
        byte = socket.read(1) as Buffer | null
      ) {
        const character = byte.toString("latin1");
        if (character === "\n") return end(text);
        text += character;
        if (text.length > LINE_BYTES_MAX) return end("");
      }
    };
    socket.on("readable", read).once("close", closed);
    read();
  });
}
