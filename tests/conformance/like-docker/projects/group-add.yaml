# An added group gives access to its files.
services:
  owner:
    command: ["echo text >/shared/file; chown 0:3000 /shared/file; chmod 640 /shared/file"]
  member:
    command: &read [show groups id -G; show file cat /shared/file; say done; idle]
    user: "1000:2000"
    group_add: ["3000", "4000"]
    depends_on: &owner {owner: {condition: service_completed_successfully}}
  other:
    command: *read
    user: "1000:2000"
    depends_on: *owner
x-steps:
  - "await member: done"
  - "await other: done"
