import { randomChance, randomInteger, randomPick, type Prng } from "@quorate/base";
import { mostly, times } from "./session";

const SCALARS = [
  ...[
    "null",
    "true",
    "0",
    "-1",
    "1.5",
    "1e999",
    "-0",
    "9223372036854775807",
    "18446744073709551616",
    "9".repeat(400),
  ],
  ...[
    '""',
    '"AA=="',
    '"ZnV6eg=="',
    '"ZnV6ew"',
    '"=!"',
    '"-5"',
    '"0x10"',
    '"DESCEND"',
    '"NOPUT"',
    '"\\ud800"',
    '"5.3"',
  ],
];
const FIELDS = (
  "key range_end rangeEnd value limit revision sort_order sort_target lease prev_kv ID TTL keys compare success failure request_put " +
  "request_range request_txn target result version create_request cancel_request progress_request start_revision watch_id filters " +
  "fragment prefix name password leader revisions __proto__ constructor toString length"
).split(" ");

/** Draws a request in JSON. Its fields have real names, and any values. A few texts are huge or deep. */
export function jsonText(prng: Prng): string {
  if (randomChance(prng, 0.01)) return hugeText(prng);
  const key = '"key":"ZnV6eg=="';
  const more = randomChance(prng, 0.3) ? "" : `,${fields(prng, 3)}`;
  return mostly(
    prng,
    `{${key}${more}}`,
    [`{"create_request":{${key}${more}}}`, `{${fields(prng, 4)}}`, value(prng, 3), ""],
    0.5,
  );
}

function fields(prng: Prng, depth: number): string {
  return times(prng, 3, () => `"${randomPick(prng, FIELDS)}":${value(prng, depth - 1)}`).join();
}

function value(prng: Prng, depth: number): string {
  if (depth === 0 || randomChance(prng, 0.5)) return randomPick(prng, SCALARS);
  return randomChance(prng, 0.5)
    ? `{${fields(prng, depth)}}`
    : `[${times(prng, 3, () => value(prng, depth - 1)).join()}]`;
}

function hugeText(prng: Prng): string {
  const count = 2 ** randomInteger(prng, 7, 20);
  const levels = randomPick(prng, [100, 341, 342, 20_000]);
  return randomPick(prng, [
    () => `{"compare":[${"{},".repeat(count)}{}]}`,
    () => `{"revisions":[${"1,".repeat(count)}12345678901234567]}`,
    () => `{${Array.from({ length: count / 4 }, (_, at) => `"${at}x":0`).join()}}`,
    () => `{"key":"ZnV6eg==","value":"${"AAAA".repeat(count / 2)}"}`,
    () => `${'{"success":[{"request_txn":'.repeat(levels)}{}${"}]}".repeat(levels)}`,
  ])();
}
