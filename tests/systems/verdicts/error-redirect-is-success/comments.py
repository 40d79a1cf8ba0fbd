"""A form that redirects to a notice."""

from web import Reply, redis, serve


def comment() -> Reply:
    try:
        redis("RPUSH", "comments", "Hello")
    except OSError:
        return 303, "/form?notice=error"
    return 303, "/form?notice=saved"


def form(query: str) -> Reply:
    return 200, "<p>Thank you.</p>" if query == "notice=saved" else "<p>Please try again.</p>"


def comments() -> Reply:
    return 200, redis("LRANGE", "comments", 0, -1).split()


serve(comment, form, comments)
