# A bind mount shares its files with one of its parent. Missing sources are created.
services:
  outer:
    command:
      - await "inner:" wrote; show read cat /state/items/a; echo two >/state/items/b; say wrote; idle
    volumes: ["./state:/state"]
  inner:
    command:
      - echo one >/items/a; say wrote; await "outer:" wrote; show read cat /items/b; say done; idle
    volumes: ["./state/items:/items"]
x-steps:
  - "await inner: done"
