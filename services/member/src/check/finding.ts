import { failure, type Finding } from "@quorate/options";
import type { TlsFilesError } from "@quorate/tls";

/** How long a check waits for another process, in milliseconds. */
export const RESPONSE_TIMEOUT_MS = 2000;

/** Turns an error in the TLS files into a finding. A real start would fail with the same message. */
export function filesFinding({ flag = "certificates", message }: TlsFilesError): Finding {
  return failure(flag, { text: message, remedy: "Give a valid file that this user can read." });
}
