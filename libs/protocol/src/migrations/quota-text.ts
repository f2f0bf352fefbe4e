import { binaryStringToBytes, EMPTY_BYTES, decodeUtf8 } from "@quorate/base";
import { QUOTA_UNITS, type QuotaRefusal } from "../calls/quota-refusal";

const QUOTA_ERROR_PATTERN =
  /^quorate: quota exceeded: (prefix|user) "([^"]*)" has a limit of (\d+) ([a-z ]+?) and uses (\d+)(?:\. Try again in (\d+) ms)?/;

/**
 * Parses the quota error of a Quorate 0.4.0 server, which sends the error's fields only inside its text.
 * During a rolling upgrade, applications must still get a `QuotaError`, and must still be able to wait out a
 * rate limit.
 *
 * @returns `undefined` for the text of another error.
 */
export function parseLegacyQuotaError(text: string): QuotaRefusal | undefined {
  const [, subjectKind, escapedName = "", limit, unit, currentUsage, retryMs] =
    QUOTA_ERROR_PATTERN.exec(text) ?? [];
  const limitName = (Object.keys(QUOTA_UNITS) as QuotaRefusal["name"][]).find(
    (candidate) => QUOTA_UNITS[candidate] === unit,
  );
  if (limitName === undefined) return undefined;
  const subjectBytes = binaryStringToBytes(
    escapedName.replace(/\\x([0-9a-f]{2})/g, (_, digits: string) =>
      String.fromCharCode(Number.parseInt(digits, 16)),
    ),
  );
  return {
    prefix: subjectKind === "prefix" ? subjectBytes : EMPTY_BYTES,
    user: subjectKind === "user" ? decodeUtf8(subjectBytes) : "",
    name: limitName,
    limit: Number(limit),
    use: Number(currentUsage),
    retryMs: retryMs === undefined ? undefined : Number(retryMs),
  };
}
