// The shard that this browser tab looks at. `null`: the whole cluster.

const PLACE = "lightcone.shard";

export function chosenShard(): string | null {
  return sessionStorage.getItem(PLACE);
}

export function chooseShard(shard: string): void {
  if (shard === "") sessionStorage.removeItem(PLACE);
  else sessionStorage.setItem(PLACE, shard);
  location.reload();
}
