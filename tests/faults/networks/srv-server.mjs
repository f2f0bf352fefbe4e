// A DNS server at 127.0.0.1 that has only SRV records. Usage: srv-server.mjs TARGET NAME=PORT...
import { createSocket } from "node:dgram";

const HEADER_BYTES = 12;
const SRV = 33;
const INTERNET = 1;
const FOUND = 0x8180;
const NO_SUCH_NAME = 0x8183;

const words = (...values) => Buffer.from(values.flatMap((value) => [value >> 8, value & 0xff]));
const encoded = (name) =>
  Buffer.from([...name.split("."), ""].map((label) => String.fromCharCode(label.length) + label).join(""));

const target = encoded(process.argv[2]);
const records = process.argv.slice(3).map((record) => record.split("="));
const socket = createSocket("udp4", (query, from) => {
  const name = query.subarray(HEADER_BYTES, query.indexOf(0, HEADER_BYTES) + 1);
  const question = query.subarray(HEADER_BYTES, HEADER_BYTES + name.length + 4);
  const answers = records
    .filter(([known]) => encoded(known).equals(name))
    .map(([, port]) => Buffer.concat([words(0, 0, Number(port)), target]))
    .map((data) => Buffer.concat([name, words(SRV, INTERNET, 0, 0, data.length), data]));
  const header = words(
    query.readUInt16BE(),
    answers.length > 0 ? FOUND : NO_SUCH_NAME,
    1,
    answers.length,
    0,
    0,
  );
  socket.send(Buffer.concat([header, question, ...answers]), from.port, from.address);
});
socket.bind(53, "127.0.0.1", () => process.stdout.write("listening\n"));
