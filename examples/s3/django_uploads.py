"""Uploads each number under one name, for which django-storages must find a free variant."""

import os

from django.conf import settings
from django.core.files.base import ContentFile
from workload import main

settings.configure(
    AWS_S3_ENDPOINT_URL=os.environ["AWS_ENDPOINT_URL"],
    AWS_S3_FILE_OVERWRITE=False,
    AWS_STORAGE_BUCKET_NAME="bucket",
)

# This module reads the settings as it is imported.
from storages.backends.s3boto3 import S3Boto3Storage  # noqa: E402

storage = S3Boto3Storage()


def add(number: int) -> None:
    storage.save("report.txt", ContentFile(str(number).encode()))


def create() -> None:
    storage.save("report.txt", ContentFile(b"first"))


def read() -> list[int]:
    _, names = storage.listdir("")
    texts = {name: storage.open(name).read() for name in names}
    if texts.pop("report.txt") != b"first":
        raise SystemExit("the first report was overwritten")
    return [int(text) for text in texts.values()]


main(create, add, read)
