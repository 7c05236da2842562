// SPDX-License-Identifier: Apache-2.0
// The NSS module "fake". It has the user carol (2001:2001), who is in the groups from 3000 to 3119.
// The files /etc/fake-* inject its faults.
#include <errno.h>
#include <grp.h>
#include <nss.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { kUid = 2001, kFirstGroup = 3000, kGroups = 120 };

static enum nss_status answer(int exists, const char* fault, int* error) {
    if (access(fault, F_OK) == 0) {
        *error = ECONNREFUSED;
        return NSS_STATUS_UNAVAIL;
    }
    *error = ENOENT;
    return exists && access("/etc/fake-empty", F_OK) != 0 ? NSS_STATUS_SUCCESS : NSS_STATUS_NOTFOUND;
}

enum nss_status _nss_fake_getpwuid_r(uid_t uid, struct passwd* out, char* buffer, size_t size, int* error) {
    *out = (struct passwd){"carol", "x", kUid, kUid, "", "/home/carol", "/bin/sh"};
    return answer(uid == kUid, "/etc/fake-users-down", error);
}

enum nss_status _nss_fake_getpwnam_r(const char* name, struct passwd* out, char* buffer, size_t size,
                                     int* error) {
    return _nss_fake_getpwuid_r(strcmp(name, "carol") == 0 ? kUid : 0, out, buffer, size, error);
}

enum nss_status _nss_fake_getgrgid_r(gid_t gid, struct group* out, char* buffer, size_t size, int* error) {
    static char* members[] = {NULL};
    if (access("/etc/fake-slow", F_OK) == 0) usleep(100000);
    *out = (struct group){"lab", "x", gid, members};
    return answer(gid >= kFirstGroup && gid < kFirstGroup + kGroups, "/etc/fake-groups-down", error);
}

enum nss_status _nss_fake_initgroups_dyn(const char* user, gid_t primary, long* count, long* size,
                                         gid_t** groups, long limit, int* error) {
    const enum nss_status status = answer(strcmp(user, "carol") == 0, "/etc/fake-groups-down", error);
    if (status != NSS_STATUS_SUCCESS) return status;
    *size += kGroups;
    *groups = realloc(*groups, *size * sizeof **groups);
    for (int i = 0; i < kGroups; ++i) (*groups)[(*count)++] = kFirstGroup + i;
    return status;
}
