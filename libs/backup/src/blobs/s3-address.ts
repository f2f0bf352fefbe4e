/**
 * Returns why an `s3://` URL is no address of a bucket. It looks only at the text, so it needs neither the
 * SDK nor the machine's settings.
 */
export function s3AddressProblem(url: URL): string | undefined {
  // Many tools show addresses, so these must not hold credentials.
  if (url.username !== "" || url.password !== "")
    return "credentials belong into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
  if (url.host === "") return "it names no bucket";
  const unknown = [...url.searchParams.keys()].find((name) => name !== "endpoint" && name !== "region");
  if (unknown !== undefined) return `it has no parameter "${unknown}"`;
  const endpoint = url.searchParams.get("endpoint");
  return endpoint !== null && parseEndpoint(endpoint) === undefined ? INVALID_ENDPOINT_MESSAGE : undefined;
}

export const INVALID_ENDPOINT_MESSAGE = "its endpoint is no address such as https://host:port";

export function parseEndpoint(address: string): URL | undefined {
  const endpoint = URL.parse(address);
  return endpoint !== null && /^https?:$/.test(endpoint.protocol) ? endpoint : undefined;
}
