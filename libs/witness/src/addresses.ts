/** Each change of the members stores the address several times. */
const CHARACTERS_MAX = 512;

/** Returns why a text is no address of a store. It looks only at the text. */
export function addressProblem(address: string): string | undefined {
  const url = URL.parse(address);
  const isDirectory = address.startsWith("file:///") && url?.search === "";
  const isBucket = address.startsWith("s3://") && url !== null && url.host !== "";
  if ((!isDirectory && !isBucket) || /[#\p{Cc}]/u.test(address))
    return "a witness is s3://BUCKET/PREFIX or file:///DIRECTORY";
  // All members store the address, and show it to everybody who may ask for their health.
  const endpoint = URL.parse(url.searchParams.get("endpoint") ?? "");
  if ([url, endpoint].some((one) => one !== null && one.username + one.password !== ""))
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
  const at = object.lastIndexOf("#");
  return { store: object.slice(0, at), name: object.slice(at + 1) };
}
