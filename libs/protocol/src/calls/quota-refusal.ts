import { bytesOfBinaryString, EMPTY_BYTES, textOf, binaryString, utf8 } from "@quorate/base";

/** What a quota is for. Exactly one of the two is not empty. */
interface QuotaSubject {
  readonly prefix: Uint8Array;
  readonly user: string;
}

type QuotaLimitName = keyof typeof UNITS;

/** What a refusal by a quota tells. It travels as the text of the error, which every protocol passes on. */
export interface QuotaRefusal extends QuotaSubject {
  readonly name: QuotaLimitName;
  readonly limit: number;
  readonly use: number;
  /** For a rate: when the request may be repeated. */
  readonly retryMs?: number | undefined;
}

const UNITS = {
  bytes: "bytes",
  keys: "keys",
  historyBytes: "bytes of history",
  writeRate: "written bytes a second",
  requestRate: "requests a second",
  leases: "leases",
  watchers: "watchers",
};
const TEXT =
  /quorate: quota exceeded: (prefix|user) "([^"]*)" has a limit of (\d+) ([a-z ]+?) and uses (\d+)(?:\. Try again in (\d+) ms)?/;

/** The text of a refusal by a rate or by the limit of watchers. `quotaErrorText` has those that members decide. */
export function quotaRefusalText(refusal: QuotaRefusal, added = 1): string {
  const { name, limit, use, retryMs } = refusal;
  const more = added > 1 ? `; the request would add ${added}` : "";
  const advice = retryMs === undefined ? "Close watches, or raise the quota" : `Try again in ${retryMs} ms`;
  return `quorate: quota exceeded: ${quotaSubjectText(refusal)} has a limit of ${limit} ${UNITS[name]} and uses ${use}${more}. ${advice}`;
}

/** Reads the text of any refusal by a quota. @returns `undefined` for that of another error. */
export function quotaRefusalOf(text: string): QuotaRefusal | undefined {
  const [, kind, spelled = "", limit, unit, use, retryMs] = TEXT.exec(text) ?? [];
  const name = (Object.keys(UNITS) as QuotaLimitName[]).find((each) => UNITS[each] === unit);
  if (name === undefined) return undefined;
  const bytes = bytesOfBinaryString(
    spelled.replace(/\\x([0-9a-f]{2})/g, (_, digits: string) =>
      String.fromCharCode(Number.parseInt(digits, 16)),
    ),
  );
  return {
    prefix: kind === "prefix" ? bytes : EMPTY_BYTES,
    user: kind === "user" ? textOf(bytes) : "",
    name,
    limit: Number(limit),
    use: Number(use),
    retryMs: retryMs === undefined ? undefined : Number(retryMs),
  };
}

/** `prefix "/a/"` or `user "ann"`, in ASCII, because the text travels in headers. */
export function quotaSubjectText({ prefix, user }: QuotaSubject): string {
  const name = binaryString(user === "" ? prefix : utf8(user)).replace(
    /[^ -~]|["\\]/g,
    (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`,
  );
  return `${user === "" ? "prefix" : "user"} "${name}"`;
}
