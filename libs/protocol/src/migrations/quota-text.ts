import { binaryStringToBytes, EMPTY_BYTES, decodeUtf8 } from "@quorate/base";
import { QUOTA_UNITS, type QuotaRefusal } from "../calls/quota-refusal";

const QUOTA_ERROR_PATTERN =
  /^quorate: quota exceeded: (prefix|user) "([^"]*)" has a limit of (\d+) ([a-z ]+?) and uses (\d+)(?:\. Try again in (\d+) ms)?/;

/**
 * Parses the quota error of a server of 0.4.0, which sends the fields only inside its text. During an
 * upgrade, programs must still get a `QuotaError` and wait for a rate.
 *
 * @returns `undefined` for the text of another error.
 */
export function parseLegacyQuotaError(text: string): QuotaRefusal | undefined {
  const [, kind, escapedName = "", limit, unit, use, retryMs] = QUOTA_ERROR_PATTERN.exec(text) ?? [];
  const name = (Object.keys(QUOTA_UNITS) as QuotaRefusal["name"][]).find(
    (each) => QUOTA_UNITS[each] === unit,
  );
  if (name === undefined) return undefined;
  const bytes = binaryStringToBytes(
    escapedName.replace(/\\x([0-9a-f]{2})/g, (_, digits: string) =>
      String.fromCharCode(Number.parseInt(digits, 16)),
    ),
  );
  return {
    prefix: kind === "prefix" ? bytes : EMPTY_BYTES,
    user: kind === "user" ? decodeUtf8(bytes) : "",
    name,
    limit: Number(limit),
    use: Number(use),
    retryMs: retryMs === undefined ? undefined : Number(retryMs),
  };
}
