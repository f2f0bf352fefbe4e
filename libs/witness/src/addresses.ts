/** The length limit of an address, because each membership change stores it several times. */
const CHARACTERS_MAX = 512;

/**
 * Returns why a text is not a valid address of a witness store, or `undefined` if it is. It doesn't contact
 * the store.
 */
export function addressProblem(address: string): string | undefined {
  const url = URL.parse(address);
  const isDirectory = address.startsWith("file:///") && url?.search === "";
  const isBucket = address.startsWith("s3://") && url !== null && url.host !== "";
  if ((!isDirectory && !isBucket) || /[#\p{Cc}]/u.test(address))
    return "a witness is s3://BUCKET/PREFIX or file:///DIRECTORY";
  // All members store the address, and show it to everybody who may ask for their health.
  const endpoint = URL.parse(url.searchParams.get("endpoint") ?? "");
  if ([url, endpoint].some((parsed) => parsed !== null && parsed.username + parsed.password !== ""))
    return "the credentials of a witness belong into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
  if ([...url.searchParams.keys()].some((name) => name !== "endpoint" && name !== "region"))
    return "the address of a witness takes only the parameters endpoint and region";
  return address.length > CHARACTERS_MAX
    ? `the address of a witness has at most ${CHARACTERS_MAX} characters`
    : undefined;
}

/** An object's address names its store, because the voters use two stores while the witness moves. */
export function objectAddress(store: string, name: string): string {
  return `${store}#${name}`;
}

export function splitObjectAddress(object: string): { readonly store: string; readonly name: string } {
  const separatorIndex = object.lastIndexOf("#");
  return { store: object.slice(0, separatorIndex), name: object.slice(separatorIndex + 1) };
}
